/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0-only */
/* FastCGI (its specification, section 3.3). The code is the status from 400 on, if the output begins with the header `Status`. */

#define FASTCGI_BEGIN_REQUEST 1
#define FASTCGI_STDOUT 6
#define FASTCGI_STDERR 7

/* Maximum number of records with warnings before the output. */
#define FASTCGI_WARNINGS_MAX 8

INLINE int fastcgi_detect(const struct packet *packet)
{
	/* The version, the type, and then the length 8 of the body. */
	return packet->word >> 16 == (1 << 8 | FASTCGI_BEGIN_REQUEST) && packet->head[4] == 0 && packet->head[5] == 8;
}

INLINE u8 fastcgi_turn(UNUSED struct __sk_buff *skb, const struct packet *packet)
{
	return fastcgi_detect(packet) ? REQUEST : NONE;
}

SEPARATE int fastcgi_search(struct __sk_buff *skb, u32 offset)
{
	u8 header[8], text[11];

#pragma clang loop unroll(disable)
	for (int i = 0; i <= FASTCGI_WARNINGS_MAX; i++) {
		/* The output follows in a later packet. */
		if (bpf_skb_load_bytes(skb, offset, header, sizeof(header)))
			return offset == skb->len ? NO_RESPONSE : UNKNOWN_STATUS;
		if (header[0] != 1)
			break;
		if (header[1] == FASTCGI_STDOUT) {
			if (bpf_skb_load_bytes(skb, offset + sizeof(header), text, sizeof(text)))
				return UNKNOWN_STATUS;
			if (big32_at(text) != WORD('S', 't', 'a', 't') || big32_at(text + 4) != WORD('u', 's', ':', ' '))
				return SUCCESS;
			return code_of_status(text[8], text[9], text[10]);
		}
		if (header[1] != FASTCGI_STDERR)
			return UNKNOWN_ERROR;
		offset += sizeof(header) + (header[4] << 8 | header[5]) + header[6];
	}
	return UNKNOWN_STATUS;
}

INLINE u32 fastcgi_code(struct __sk_buff *skb, const struct packet *packet)
{
	return fastcgi_search(skb, packet->offset);
}
