/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0-only */
/* HTTP/1 (RFC 9112). The code is the status from 400 on. */

INLINE int http_detect(const struct packet *packet)
{
	u32 word = packet->word;

	return word == WORD('G', 'E', 'T', ' ') || word == WORD('P', 'O', 'S', 'T') || word == WORD('P', 'U', 'T', ' ') ||
	       word == WORD('H', 'E', 'A', 'D') || word == WORD('D', 'E', 'L', 'E') || word == WORD('P', 'A', 'T', 'C') ||
	       word == WORD('O', 'P', 'T', 'I');
}

/* A short frame of a WebSocket: text, binary, ping or pong, with a mask (RFC 6455, section 5.2). */
INLINE int websocket_detect(const struct packet *packet)
{
	const u8 *head = packet->head;

	return ((head[0] & 0xf7) == 0x81 || (head[0] & 0xf7) == 0x82) && head[1] == 0x80 + packet->length - 6;
}

INLINE u8 http_turn(UNUSED struct __sk_buff *skb, const struct packet *packet)
{
	const u8 *head = packet->head;

	/* The sample can have skipped the status 101. */
	if (websocket_detect(packet))
		return UPGRADE;
	/* After an early response, the rest of a body follows. Other methods have capital letters too. */
	return head[0] >= 'A' && head[0] <= 'Z' && head[1] >= 'A' && head[1] <= 'Z' ? REQUEST : NONE;
}

INLINE int http_is_response(const struct packet *packet)
{
	return packet->word == WORD('H', 'T', 'T', 'P') && packet->head[4] == '/' && packet->head[5] == '1';
}

/* Whether a response has the status 101. */
INLINE int http_is_upgrade(const struct packet *packet)
{
	return big32_at(packet->head + 8) == WORD(' ', '1', '0', '1');
}

INLINE u32 http_code(UNUSED struct __sk_buff *skb, const struct packet *packet)
{
	const u8 *head = packet->head;

	return http_is_response(packet) && head[9] != '1' ? code_of_status(head[9], head[10], head[11]) : NO_RESPONSE;
}
