/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0-only */
/* MySQL and MariaDB ("Client/Server Protocol" in the documentation of MySQL). The code is the number of the error. */

#define MYSQL_ERROR 0xff

/* Whether the packet is exactly the first message of a command. A message begins with its length and its number. */
INLINE int mysql_is_first(const struct packet *packet)
{
	return little32_at(packet->head) + 4 == packet->length;
}

/* COM_QUERY, COM_STMT_PREPARE or COM_STMT_EXECUTE. */
INLINE int mysql_detect(const struct packet *packet)
{
	u8 command = packet->head[4];

	return mysql_is_first(packet) && (command == 3 || command == 0x16 || command == 0x17);
}

/* Whether a server begins a connection with its greeting, or refuses it. */
INLINE int mysql_is_greeting(const struct packet *packet)
{
	return mysql_is_first(packet) && (packet->head[4] == 10 || packet->head[4] == MYSQL_ERROR);
}

INLINE u8 mysql_turn(UNUSED struct __sk_buff *skb, const struct packet *packet)
{
	u8 command = packet->head[4];

	/* COM_QUIT, COM_STMT_SEND_LONG_DATA and COM_STMT_CLOSE get no response. */
	if (mysql_is_first(packet) && (command == 1 || command == 0x18 || command == 0x19))
		return NONE;
	return packet->head[3] ? LOGIN : REQUEST;
}

INLINE u32 mysql_code(UNUSED struct __sk_buff *skb, const struct packet *packet)
{
	u32 number = packet->head[5] | packet->head[6] << 8;

	/* MariaDB reports the progress of a statement as the error 65535. */
	return packet->head[4] != MYSQL_ERROR || number == 0xffff ? SUCCESS : number ? number : UNKNOWN_ERROR;
}
