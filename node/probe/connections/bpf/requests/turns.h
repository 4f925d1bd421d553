/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0-only */
/*
 * Follows a connection with one request at a time. A turn begins when the client sends data, and ends when the server sends data. This
 * also works through TLS, and for unknown protocols.
 */

/* A shorter packet is probably the end of a message. */
#define SMALL_BYTES 1000

/* After this number of turns, the protocol stays unknown. Random data would look like a known one in the end. */
#define DETECTIONS_MAX 64

struct connection {
	u64 asked_ns;
	u64 answered_ns;
	u32 next_seq[2]; /* for each side, after its newest data */
	u32 request_ack; /* the response begins here */
	u32 owner;       /* its number in `waiting` */
	struct allowance allowance;
	u32 random;
	u8 own_side;
	u8 sampling;        /* of the current request */
	u8 has_client_sent; /* since the last data of the server */
	u8 has_sent[2];
	u8 has_http_response;
	u8 early_packets; /* of the client, counted down after a handshake of TLS */
	u8 alert;         /* of this handshake */
	u8 is_direct_tls; /* no data in clear text came before this handshake */
	u8 is_released;   /* its program has closed it */
	u8 detections;
	u8 protocol;
	u8 turn;
	u8 small_from; /* 1 + the side of the last packet, if it was small */
};

/* Ends the time of the first request after a handshake. */
INLINE void settle(struct connection *connection, struct event *event)
{
	if (connection->turn == ANSWERED) {
		event->waited_ns = connection->answered_ns - connection->asked_ns;
		connection->turn = NONE;
	}
}

INLINE void stop_counting(struct connection *connection, struct event *event, u8 protocol)
{
	connection->protocol = protocol;
	connection->turn = NONE;
	event->needs_row = 1;
}

/* Returns whether a packet of a client of TLS is a part of a request. */
INLINE int client_sends_tls(struct connection *connection, const struct packet *packet, struct event *event, u64 now)
{
	if (tls_is_control(packet, CLIENT)) {
		connection->alert = tls_alert(packet) ?: connection->alert;
		if (packet->head[0] == TLS_HANDSHAKE) {
			connection->is_direct_tls |= !connection->has_sent[SERVER];
			connection->turn = HANDSHAKE;
			connection->early_packets = 3;
			connection->asked_ns = now;
		}
		return 0;
	}
	/* A ClientHello can have several packets. */
	if (connection->turn == HANDSHAKE && !tls_detect(packet))
		return 0;
	if (connection->turn == HANDSHAKE && connection->is_direct_tls) {
		event->code = DIRECT_TLS;
		event->needs_row = 1;
	}
	if (connection->early_packets) {
		connection->early_packets--;
		if (packet->length == SETTINGS_ACK_BYTES) {
			stop_counting(connection, event, MULTIPLEXED);
			return 0;
		}
	}
	return 1;
}

INLINE void client_sends(struct __sk_buff *skb, struct connection *connection, const struct packet *packet, struct event *event,
			 u64 now)
{
	if (connection->turn == OPTIONAL)
		connection->turn = NONE;
	if (connection->turn == NONE || connection->turn == LOGIN) {
		/* A known protocol changes only when TLS begins. */
		if (connection->protocol == OTHER && connection->detections < DETECTIONS_MAX) {
			connection->detections++;
			connection->protocol = protocol_of(packet);
		} else if (packet->head[0] == TLS_HANDSHAKE && tls_detect(packet)) {
			connection->protocol = TLS;
		}
		event->needs_row = !is_counted(connection->protocol);
		if (event->needs_row || connection->protocol == HTTP2)
			return;
	}
	settle(connection, event);
	if (connection->protocol == TLS && !client_sends_tls(connection, packet, event, now))
		return;
	if (connection->turn == HANDSHAKE)
		connection->turn = FIRST;
	else if (connection->turn == NONE)
		connection->turn = turn_of(skb, connection->protocol, packet);
	if (connection->turn == UPGRADE)
		stop_counting(connection, event, STREAM);
	/* The time of an upload does not count. */
	connection->asked_ns = now;
	connection->request_ack = packet->ack;
}

/* `is_next`: no data before this packet is missing. `has_missed`: the socket has received data that the programs have not seen. */
INLINE void server_sends(struct __sk_buff *skb, struct connection *connection, const struct packet *packet, struct event *event,
			 u64 now, int is_next, int has_missed)
{
	int is_http = http_is_response(packet);

	/* Other protocols have a command GET too. */
	connection->has_http_response |= is_http;
	if (connection->protocol == HTTP && is_next && !connection->has_http_response)
		connection->protocol = OTHER;
	if (connection->protocol == OTHER) {
		connection->protocol = is_http ? HTTP : protocol_of_greeting(packet);
		/* A greeting can be an error. */
		if (!is_http && connection->protocol != OTHER)
			connection->turn = LOGIN;
	}
	/* With TCP_DEFER_ACCEPT, the first request arrives before the socket exists. */
	if (has_missed && is_http)
		connection->turn = UNTIMED;
	u8 turn = connection->turn;

	if (turn == HANDSHAKE)
		connection->alert = tls_alert(packet) ?: connection->alert;
	if (turn == NONE || turn == HANDSHAKE || (connection->protocol == TLS && tls_is_control(packet, SERVER)))
		return;
	if (turn == FIRST || turn == ANSWERED) {
		event->counts[RESPONSE] = turn == FIRST;
		connection->turn = ANSWERED;
		connection->answered_ns = now;
		return;
	}
	if (!is_next)
		return;
	if (is_http && http_is_upgrade(packet)) {
		stop_counting(connection, event, STREAM);
		return;
	}
	u32 code = code_of(skb, connection->protocol, packet);

	if (code == NO_RESPONSE)
		return;
	event->code = code;
	event->counts[RESPONSE] = turn != LOGIN || code != SUCCESS;
	if (turn == REQUEST || turn == OPTIONAL)
		event->waited_ns = now - connection->asked_ns;
	connection->turn = NONE;
}

/* Whether a packet of the server only continues a response that is already counted. Most packets of a download do. */
INLINE int continues_response(const struct connection *connection, const struct packet *packet)
{
	return packet->length >= SMALL_BYTES && !(packet->flags & (FIN | RST)) && connection->turn == NONE &&
	       connection->protocol != OTHER && connection->protocol != HTTP2 && packet->seq == connection->next_seq[SERVER];
}

/*
 * Whether a packet belongs to a request that is left out of the sample, or to its response. A client's first data after that of the
 * server begins the next request.
 */
INLINE int skips(struct connection *connection, const struct packet *packet, u32 side)
{
	if (packet->length) {
		int is_idle = connection->turn == NONE && connection->protocol != HTTP2;

		if (side == CLIENT && !connection->has_client_sent && is_idle)
			connection->sampling = sampling_of_next(&connection->allowance, &connection->random);
		connection->has_client_sent = side == CLIENT;
	}
	return connection->sampling == SKIPPED;
}

/* Whether a packet needs no further look. Its side is known from an earlier one. */
INLINE int tells_nothing(struct connection *connection, const struct packet *packet, u32 side)
{
	if (!skips(connection, packet, side) && !(side == SERVER && continues_response(connection, packet)))
		return 0;
	if (packet->length && side == CLIENT)
		connection->next_seq[CLIENT] = packet->seq + packet->length;
	else if (packet->length)
		connection->next_seq[SERVER] = packet->seq + packet->length;
	connection->small_from = 0;
	return 1;
}

/* Takes a packet with data. */
INLINE void sends(struct __sk_buff *skb, struct connection *connection, struct packet *packet, struct event *event, u64 side, u64 now,
		  int has_missed)
{
	u32 end = packet->seq + packet->length;
	int is_new = !connection->has_sent[side] || (int)(end - connection->next_seq[side]) > 0;
	int is_next = packet->seq == connection->request_ack || !connection->has_sent[side] || packet->seq == connection->next_seq[side];
	int is_awaited = side == SERVER && connection->turn == REQUEST && packet->seq == connection->request_ack;
	u8 turn = connection->turn;

	if (is_new) {
		connection->has_sent[side] = 1;
		connection->next_seq[side] = end;
	}
	/* Repeated data counts only if it is the lost beginning of a response. */
	if (!is_new && !is_awaited)
		return;
	read_some(skb, packet->offset, packet->head, packet->length);
	packet->word = big32_at(packet->head);
	if (side == CLIENT)
		client_sends(skb, connection, packet, event, now);
	else
		server_sends(skb, connection, packet, event, now, is_next, has_missed);
	int is_opaque = connection->protocol == OTHER || (connection->protocol == TLS && !tls_is_control(packet, side));
	u8 small_from = is_opaque && turn < HANDSHAKE && packet->length < SMALL_BYTES ? side + 1 : 0;

	event->counts[OUT_OF_TURN] = small_from && small_from == connection->small_from;
	connection->small_from = small_from;
}

/* Whether the client has asked, and expects a response soon. */
INLINE int awaits_response(const struct connection *connection)
{
	return connection->turn == REQUEST || connection->turn == FIRST;
}

/* Call this after each packet. In an unknown protocol, the data of a client may need no response. */
INLINE void note_waiting(tcp_end *tcp, struct connection *connection, u64 now)
{
	if (awaits_response(connection) && connection->protocol != OTHER && !connection->is_released) {
		connection->owner = connection->owner ?: new_owner(now, side_of(tcp));
		start_waiting(tcp, connection->owner, connection->protocol, connection->asked_ns);
	} else if (connection->owner) {
		stop_waiting(connection->owner);
	}
}

/* A side sends FIN or RST. */
INLINE void closes(struct connection *connection, const struct packet *packet, struct event *event, u32 side, u64 now)
{
	settle(connection, event);
	if (connection->turn == HANDSHAKE) {
		event->counts[FAILED_HANDSHAKE] = 1;
		event->code = connection->alert ?: UNKNOWN_ERROR;
		connection->turn = NONE;
	}
	if (!awaits_response(connection))
		return;
	/* A client can close its half of the connection, and still wait. */
	int is_final = side == SERVER || packet->flags & RST;
	int always_responds = connection->protocol == HTTP || connection->protocol == FASTCGI;

	event->counts[UNANSWERED] = now - connection->asked_ns > PATIENCE_NS || (is_final && always_responds);
	if (side == CLIENT && event->counts[UNANSWERED] && !event->counts[RESPONSE]) {
		event->code = CANCELLED;
		event->waited_ns = now - connection->asked_ns;
	}
	if (is_final || event->counts[UNANSWERED])
		connection->turn = NONE;
}
