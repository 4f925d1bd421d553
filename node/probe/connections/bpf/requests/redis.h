/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0-only */
/* Redis ("Redis serialization protocol specification"). The code is the beginning of a well-known error. */

INLINE int redis_detect(const struct packet *packet)
{
	const u8 *head = packet->head;

	return head[0] == '*' && ((head[2] == '\r' && head[4] == '$') || (head[3] == '\r' && head[5] == '$'));
}

/* The first four letters of a command, in lower case. They follow two numbers of one or two digits. */
INLINE u32 redis_command(const u8 *head)
{
	u32 skipped = head[2] == '\r' ? head[6] != '\r' : 1 + (head[7] != '\r');

	return ((u64)big32_at(head + 8) << 32 | big32_at(head + 12)) << 8 * skipped >> 32 | 0x20202020;
}

INLINE u8 redis_turn(UNUSED struct __sk_buff *skb, const struct packet *packet)
{
	u32 command = redis_command(packet->head), prefix = command >> 16;

	/* A replica reports its state with REPLCONF. Its primary sends data at any time. */
	if (packet->head[0] == '*' && packet->head[5] == '8' && command == WORD('r', 'e', 'p', 'l'))
		return UPGRADE;
	/* BLPOP, BRPOP, BLMOVE, BZPOPMIN, XREAD and their relatives wait for data. */
	if (prefix == WORD(0, 0, 'b', 'l') || prefix == WORD(0, 0, 'b', 'r') || prefix == WORD(0, 0, 'b', 'z') ||
	    command == WORD('x', 'r', 'e', 'a'))
		return UNTIMED;
	return REQUEST;
}

/* Whether the server has too many clients. It says so before the first command. */
INLINE int redis_is_full(const struct packet *packet)
{
	return packet->word == WORD('-', 'E', 'R', 'R') && big32_at(packet->head + 5) == WORD('m', 'a', 'x', ' ');
}

INLINE u32 redis_code(UNUSED struct __sk_buff *skb, const struct packet *packet)
{
	u32 word = big32_at(packet->head + 1);
	u8 fifth = packet->head[5], sixth = packet->head[6];

	if (packet->head[0] != '-')
		return SUCCESS;
	if (redis_is_full(packet))
		return WORD('F', 'U', 'L', 'L');
	switch (word) {
	/* MOVED, ASK and NOSCRIPT tell the client what to do next. */
	case WORD('M', 'O', 'V', 'E'):
	case WORD('A', 'S', 'K', ' '):
	case WORD('N', 'O', 'S', 'C'):
		return SUCCESS;
	case WORD('B', 'U', 'S', 'Y'): /* also BUSYGROUP and BUSYKEY */
		return fifth == ' ' ? word : WORD('B', 'K', 'E', 'Y');
	case WORD('W', 'R', 'O', 'N'):
		return sixth == 'P' ? WORD('P', 'A', 'S', 'S') : WORD('T', 'Y', 'P', 'E');
	case WORD('C', 'L', 'U', 'S'):
	case WORD('L', 'O', 'A', 'D'):
	case WORD('M', 'A', 'S', 'T'):
	case WORD('M', 'I', 'S', 'C'):
	case WORD('N', 'O', 'A', 'U'):
	case WORD('N', 'O', 'P', 'E'):
	case WORD('O', 'O', 'M', ' '):
	case WORD('R', 'E', 'A', 'D'):
		return word;
	default:
		return UNKNOWN_ERROR;
	}
}
