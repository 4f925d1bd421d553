/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0-only */
/* The records of TLS (RFC 8446, section 5.1). The code of a failed handshake is its alert, if this is not encrypted. */

#define TLS_CHANGE_CIPHER_SPEC 20
#define TLS_ALERT 21
#define TLS_HANDSHAKE 22
#define TLS_DATA 23

/* Size of the frame with which HTTP/2 acknowledges the settings, in a record of TLS 1.3. */
#define SETTINGS_ACK_BYTES 31

/* Whether the packet begins with a record. */
INLINE int tls_detect(const struct packet *packet)
{
	const u8 *head = packet->head;

	return head[0] >= TLS_CHANGE_CIPHER_SPEC && head[0] <= TLS_DATA && head[1] == 3 && head[2] <= 4;
}

/* Whether a packet has no application data: a handshake, an alert, or the 24 bytes of an encrypted alert. */
INLINE int tls_is_control(const struct packet *packet, u32 side)
{
	u8 type = packet->head[0];

	if (!tls_detect(packet))
		return 0;
	/* A client can send its first request together with ChangeCipherSpec and Finished, which have at most 80 bytes. */
	return type == TLS_CHANGE_CIPHER_SPEC ? side == SERVER || packet->length <= 80 : type != TLS_DATA || packet->length == 24;
}

/* The description of a fatal alert in clear text, or 0. Any client can choose it, so only those about the handshake get their own rows. */
INLINE u8 tls_alert(const struct packet *packet)
{
	u8 alert = packet->head[6];
	int is_known = (alert >= 40 && alert <= 48) || alert == 70 || alert == 112 || alert == 116;

	return packet->head[0] == TLS_ALERT && packet->head[4] == 2 && packet->head[5] == 2 && is_known ? alert : 0;
}
