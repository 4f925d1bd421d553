/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0-only */
/* memcached, as text and in binary (doc/protocol.txt in its source). The code is the beginning of the error, or the binary status. */

#define MEMCACHED_REQUEST 0x80
#define MEMCACHED_RESPONSE 0x81

INLINE int memcached_is_binary(const struct packet *packet)
{
	/* Its data type is 0, and the length of its body follows. */
	return packet->head[0] == MEMCACHED_REQUEST && !packet->head[5] && big32_at(packet->head + 8) + 24 == packet->length;
}

INLINE u8 memcached_turn(UNUSED struct __sk_buff *skb, const struct packet *packet)
{
	/* The opcode 0 is Get. Many others have a quiet variant. */
	if (packet->head[0] == MEMCACHED_REQUEST)
		return packet->head[1] ? OPTIONAL : REQUEST;
	switch (packet->word) {
	case WORD('g', 'e', 't', ' '):
	case WORD('g', 'e', 't', 's'):
	case WORD('g', 'a', 't', ' '):
		return REQUEST;
	/* The other commands can end with `noreply`. */
	default:
		return OPTIONAL;
	}
}

INLINE int memcached_detect(const struct packet *packet)
{
	u32 word = packet->word;

	return memcached_is_binary(packet) || word == WORD('g', 'e', 't', ' ') || word == WORD('g', 'e', 't', 's') ||
	       word == WORD('s', 'e', 't', ' ') || word == WORD('a', 'd', 'd', ' ') || word == WORD('i', 'n', 'c', 'r') ||
	       word >> 8 == WORD(0, 'm', 'g', ' ') || word >> 8 == WORD(0, 'm', 's', ' ');
}

INLINE u32 memcached_code(UNUSED struct __sk_buff *skb, const struct packet *packet)
{
	u32 status = packet->head[6] << 8 | packet->head[7];

	/* The statuses 1, 2 and 5 say that a key is missing or exists. */
	if (packet->head[0] == MEMCACHED_RESPONSE)
		return status <= 2 || status == 5 ? SUCCESS : status;
	switch (packet->word) {
	case WORD('S', 'E', 'R', 'V'):
		return big32_at(packet->head + 12) == WORD(' ', 'o', 'u', 't') ? WORD('O', 'O', 'M', ' ') : packet->word;
	case WORD('C', 'L', 'I', 'E'):
		return packet->word;
	case WORD('E', 'R', 'R', 'O'):
		return big32_at(packet->head + 6) == WORD('T', 'o', 'o', ' ') ? WORD('F', 'U', 'L', 'L') : UNKNOWN_ERROR;
	default:
		return SUCCESS;
	}
}
