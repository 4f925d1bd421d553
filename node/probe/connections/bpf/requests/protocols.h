/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0-only */
/* The list of the protocols. CONTRIBUTING.md has the recipe for a new one. */

#include "http.h"
#include "http2.h"
#include "memcached.h"
#include "mysql.h"
#include "postgres.h"
#include "redis.h"
#include "tls.h"
#ifndef BASIC
#include "fastcgi.h"
#include "mongodb.h"
#endif

/* The protocols with one request at a time, in the order of their detection. Those with SEPARATE functions are not BASIC. */
#define BASIC_PROTOCOLS(EACH) EACH(HTTP, http) EACH(REDIS, redis) EACH(POSTGRES, postgres) EACH(MYSQL, mysql) EACH(MEMCACHED, memcached)
#ifdef BASIC
#define PROTOCOLS BASIC_PROTOCOLS
#else
#define PROTOCOLS(EACH) EACH(MONGODB, mongodb) EACH(FASTCGI, fastcgi) BASIC_PROTOCOLS(EACH)
#endif

INLINE int is_counted(u8 protocol)
{
	return protocol != MULTIPLEXED && protocol != STREAM;
}

/* The protocol of a packet of a client. */
INLINE u8 protocol_of(const struct packet *packet)
{
	if (tls_detect(packet))
		return TLS;
#define DETECT(number, name)                                                                                           \
	if (name##_detect(packet))                                                                                     \
		return number;
	PROTOCOLS(DETECT)
	if (http2_detect(packet))
#ifdef BASIC
		return MULTIPLEXED;
#else
		return HTTP2;
#endif
	return websocket_detect(packet) || postgres_is_replica(packet) ? STREAM : OTHER;
}

/* The protocol of a server that speaks first. */
INLINE u8 protocol_of_greeting(const struct packet *packet)
{
	return mysql_is_greeting(packet) ? MYSQL : redis_is_full(packet) ? REDIS : OTHER;
}

/* The turn that a packet of a client begins. */
INLINE u8 turn_of(struct __sk_buff *skb, u8 protocol, const struct packet *packet)
{
#define TURN(number, name)                                                                                             \
	if (protocol == number)                                                                                        \
		return name##_turn(skb, packet);
	PROTOCOLS(TURN)
	return REQUEST;
}

INLINE u32 code_of(struct __sk_buff *skb, u8 protocol, const struct packet *packet)
{
#define CODE(number, name)                                                                                             \
	if (protocol == number)                                                                                        \
		return name##_code(skb, packet);
	PROTOCOLS(CODE)
	return SUCCESS;
}
