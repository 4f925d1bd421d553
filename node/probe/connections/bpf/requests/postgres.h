/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0-only */
/* PostgreSQL ("Message Formats" in its manual). The code is the SQLSTATE, as a number in base 36. */

/* Maximum number of messages that are searched for an error, and of the bytes before its SQLSTATE. */
#define POSTGRES_MESSAGES_MAX 6
#define POSTGRES_SEVERITY_BYTES_MAX 40

/* A query, a Parse or a Bind; the startup message, or the request for TLS. */
INLINE int postgres_detect(const struct packet *packet)
{
	const u8 *head = packet->head;
	u32 length = big32_at(head + 1), version = big32_at(head + 4) >> 16;

	return ((head[0] == 'Q' || head[0] == 'P' || head[0] == 'B') && length > 4 && length < packet->length) ||
	       (packet->word == packet->length && (version == 3 || version == 1234));
}

/* Whether a replica reports its state. Its primary sends data at any time. */
INLINE int postgres_is_replica(const struct packet *packet)
{
	return packet->word == WORD('d', 0, 0, 0) && packet->head[4] == 38 && packet->head[5] == 'r';
}

INLINE u8 postgres_turn(UNUSED struct __sk_buff *skb, const struct packet *packet)
{
	u8 type = packet->head[0];

	return postgres_is_replica(packet) ? UPGRADE : type == 'X' ? NONE : !type || type == 'p' ? LOGIN : REQUEST;
}

/* Searches the fields of an ErrorResponse, because the severity before the SQLSTATE is translated. */
INLINE u32 postgres_sqlstate(struct __sk_buff *skb, u32 offset)
{
	u8 field[8];
	u32 code = 0;

#pragma clang loop unroll(disable)
	for (int i = 0;; i++) {
		if (i == POSTGRES_SEVERITY_BYTES_MAX || bpf_skb_load_bytes(skb, offset + i, field, sizeof(field)))
			return UNKNOWN_ERROR;
		if (!field[0] && field[1] == 'C')
			break;
	}
#pragma clang loop unroll(full)
	for (int i = 2; i < 7; i++)
		code = 36 * code + (field[i] & 31) + (field[i] >> 6 & 1) * 25 - 16; /* '0' is 0x30, and 'A' is 0x41 */
	return code && !field[7] ? code : UNKNOWN_ERROR;
}

/* Looks for an ErrorResponse before the first row. */
INLINE u32 postgres_code(struct __sk_buff *skb, const struct packet *packet)
{
	u32 offset = packet->offset;
	u8 message[5];

	/* A notice or a notification can arrive alone, at any time. */
	if ((packet->head[0] == 'N' || packet->head[0] == 'A') && 1 + big32_at(packet->head + 1) == packet->length && packet->length > 1)
		return NO_RESPONSE;
#pragma clang loop unroll(disable)
	for (int i = 0;; i++) {
		if (i == POSTGRES_MESSAGES_MAX || bpf_skb_load_bytes(skb, offset, message, sizeof(message)) || message[0] == 'D' ||
		    message[0] == 'Z')
			return SUCCESS;
		if (message[0] == 'E')
			break;
		offset += 1 + (big32_at(message + 1) & 0xffffff);
	}
	return postgres_sqlstate(skb, offset + 4);
}
