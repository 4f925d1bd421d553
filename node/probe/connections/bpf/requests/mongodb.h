/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0-only */
/* MongoDB ("MongoDB Wire Protocol" in its manual, and bsonspec.org). The code is the field `code` of an error or of a write error. */

#define MONGODB_QUERY 2004
#define MONGODB_COMPRESSED 2012
#define MONGODB_MESSAGE 2013

#define MONGODB_MORE_TO_COME 2

/* The position of the first field: behind the header, the flags, the kind of the section and the length of the document. */
#define MONGODB_FIRST_FIELD 25

/* Maximum number of fields that are searched for the code. */
#define MONGODB_FIELDS_MAX 12

INLINE u32 mongodb_opcode(const struct packet *packet)
{
	return little32_at(packet->head + 12);
}

/* A request responds to no other message. */
INLINE int mongodb_detect(const struct packet *packet)
{
	u32 opcode = mongodb_opcode(packet);

	return !little32_at(packet->head + 8) && (opcode == MONGODB_MESSAGE || opcode == MONGODB_QUERY || opcode == MONGODB_COMPRESSED);
}

SEPARATE int mongodb_command_turn(struct __sk_buff *skb, u32 offset)
{
	u8 body[14];

	if (bpf_skb_load_bytes(skb, offset + 16, body, sizeof(body)))
		return REQUEST;
	if (body[0] & MONGODB_MORE_TO_COME)
		return NONE;
	switch (big32_at(body + 10) | 0x20202020) {
	/* Drivers watch their servers with `hello`, which waits for ten seconds. */
	case WORD('h', 'e', 'l', 'l'):
	case WORD('i', 's', 'm', 'a'):
		return NONE;
	case WORD('s', 'a', 's', 'l'):
		return LOGIN;
	/* It can wait for the changes of a collection. */
	case WORD('g', 'e', 't', 'm'):
		return UNTIMED;
	default:
		return REQUEST;
	}
}

INLINE u8 mongodb_turn(struct __sk_buff *skb, const struct packet *packet)
{
	/* Only the first `hello` still has the old opcode. */
	if (!mongodb_detect(packet) || mongodb_opcode(packet) == MONGODB_QUERY)
		return NONE;
	/* A compressed command can be any of them. */
	return mongodb_opcode(packet) == MONGODB_COMPRESSED ? UNTIMED : mongodb_command_turn(skb, packet->offset);
}

/* The fields before a code have well-known names. So their first letters give their size, and any other field ends the search. */
SEPARATE int mongodb_search(struct __sk_buff *skb, u32 offset)
{
	u32 code = SUCCESS;

#pragma clang loop unroll(disable)
	for (int i = 0; i < MONGODB_FIELDS_MAX; i++) {
		u8 field[10], length[4];
		u32 name_bytes;

		if (bpf_skb_load_bytes(skb, offset, field, sizeof(field)))
			break;
		/* The type, and the first three bytes of the name. */
		switch (big32_at(field)) {
		case WORD(0x10, 'c', 'o', 'd'):
			return little32_at(field + 6) & 0xffffff ?: UNKNOWN_ERROR;
		case WORD(0x01, 'o', 'k', 0):
			/* The highest bytes of a double. They are zero for 0.0. */
			if (bpf_skb_load_bytes(skb, offset + 8, length, sizeof(length)) || little32_at(length))
				return code;
			code = UNKNOWN_ERROR;
			offset += 4 + 8;
			continue;
		case WORD(0x10, 'n', 0, 0) ... WORD(0x10, 'n', 0, 0xff):
			offset += 1 + sizeof("n") + 4;
			continue;
		case WORD(0x10, 'i', 'n', 'd'):
			offset += 1 + sizeof("index") + 4;
			continue;
		case WORD(0x07, 'e', 'l', 'e'):
			offset += 1 + sizeof("electionId") + 12;
			continue;
		case WORD(0x11, 'o', 'p', 'e'):
			offset += 1 + sizeof("operationTime") + 8;
			continue;
		case WORD(0x04, 'w', 'r', 'i'):
			/* Enters the list, and its first document. */
			offset += 1 + sizeof("writeErrors") + 4 + 1 + sizeof("0") + 4;
			continue;
		case WORD(0x02, 'e', 'r', 'r'):
			name_bytes = sizeof("errmsg");
			break;
		case WORD(0x04, 'e', 'r', 'r'):
			name_bytes = sizeof("errorLabels");
			break;
		case WORD(0x03, 'o', 'p', 'T'):
			name_bytes = sizeof("opTime");
			break;
		case WORD(0x03, 't', 'o', 'p'):
			name_bytes = sizeof("topologyVersion");
			break;
		default:
			return code;
		}
		offset += 1 + name_bytes;
		if (bpf_skb_load_bytes(skb, offset, length, sizeof(length)))
			break;
		/* The length of a string does not count itself. */
		offset += (little32_at(length) & 0xffffff) + (field[0] == 0x02 ? 4 : 0);
	}
	return code;
}

INLINE u32 mongodb_code(struct __sk_buff *skb, const struct packet *packet)
{
	return mongodb_opcode(packet) == MONGODB_MESSAGE ? (u32)mongodb_search(skb, packet->offset + MONGODB_FIRST_FIELD) : UNKNOWN_STATUS;
}
