/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0-only */
/*
 * Reports the TCP connections that end on this machine, with the process that opened or closed them.
 *
 * A flow is all connections of one process with the same addresses, service port and direction. The program adds up the
 * ended connections of each flow, and user space reads the sums at intervals. Such a read is called a drain. If a dump
 * of sock_diag has listed a connection, its socket has a cookie. The connection is then reported alone, with its cookie, so
 * that user space recognizes it.
 *
 * The program runs at the tracepoint `inet_sock_set_state`, for each change of a TCP socket's state:
 *
 *     CLOSE -> SYN_SENT          a process connects: store the process for this socket
 *     LISTEN -> SYN_RECV         a client connects: store that the connection is incoming
 *     CLOSE <-> LISTEN           a process starts or stops listening: wake user space
 *     ... -> ESTABLISHED         wake user space if the flow had no new connection for a while
 *     ESTABLISHED -> FIN_WAIT1   a process closes its end: store the process if the socket has none yet
 *     CLOSE_WAIT -> LAST_ACK     the same
 *     SYN_SENT -> CLOSE          count a failure in `attempts`
 *     ... -> CLOSE               add the connection to `ended` if it was established
 *
 * Most changes happen while the kernel handles a packet. The current task is then any task that the packet interrupted. But
 * if the socket's lock is owned (`sk_lock.owned`), the current task is the owner: it works on the socket, and packets wait
 * until it releases the lock. So the program stores the current task only if the lock is owned.
 *
 * Two common loads consist of new flows only: short processes that connect to one server, and a server with many
 * clients. Such flows form a series, which is one edge on the map. Only the start of a series causes a scan at once. For
 * the further clients of a server, the next drain returns the network namespace. Further short processes go to
 * `series_clients`, and user space checks whether they are really short.
 *
 * The state TIME_WAIT never appears here: the kernel moves the connection to a smaller socket, and closes the original
 * socket at once.
 */

#include "kernel.h"

/* The kernel allows some helpers only to programs whose licence is compatible with the GPL. */
char LICENSE[] SECTION("license") = "GPL";

/* Inode of the pid namespace whose processes are reported. Set by the loader. */
volatile const u32 PID_NAMESPACE = 0;

/* Maximum number of pids of a process: one for each level of nested pid namespaces (MAX_PID_NS_LEVEL + 1). */
#define PID_LEVELS_MAX 33
#define ANCESTORS_MAX 3
/* A new connection wakes user space only if its flow had no new connection for this number of drains. */
#define QUIET_DRAINS 16
/* A series ends after this number of drains without a new flow. */
#define SERIES_DRAINS 3
/* A process counts as short if it is younger than this when its connection ends. `SHORT_PROCESS` has the same value. */
#define SHORT_PROCESS_NS 300000000ULL
/* The age of a flow that has no slot. */
#define NEVER 0xffffffff

/*
 * Maximum number of stored sockets, 80 bytes each. Above this number, the socket that was unused for longest is removed.
 * Its connection is then treated as if it were older than this program.
 */
#define SOCKETS_MAX 65536
/* Maximum number of stored processes, 144 bytes each. Above it, the process that was unused for longest is removed. */
#define TASKS_MAX 8192
/*
 * Maximum number of entries for ended connections between two drains, 200 bytes each while in use. A connection with a
 * cookie needs its own entry. All other connections of a flow share one entry. Connections without an entry are lost,
 * and `LOST_ENDED` counts them.
 */
#define ENDED_MAX 32768
/* Number of connections of a flow whose translation user space can look up after a drain. */
#define CLIENT_PORTS 16
/* Number of elements of `slots`, 8 bytes each. If two flows share a slot, they wake user space too often. */
#define SLOTS_MAX 8192
#define RING_BYTES 32768
/* Maximum number of entries of `attempts` between two drains, and of those of one client. So a port scan displaces nobody. */
#define ATTEMPTS_MAX 2048
#define ATTEMPTS_PER_CLIENT_MAX 64
/* Maximum number of entries of `failed_at`. Above it, the destination that was unused for longest is removed. */
#define FAILED_MAX 2048
/* Successful attempts are counted for this time after a failure. `RECENTLY_FAILED` has the same value. */
#define RECENTLY_FAILED_NS 900000000000ULL

/* States of connections that were established. */
#define CONNECTED                                                                                                      \
	(1 << TCP_ESTABLISHED | 1 << TCP_FIN_WAIT1 | 1 << TCP_FIN_WAIT2 | 1 << TCP_CLOSING | 1 << TCP_CLOSE_WAIT |     \
	 1 << TCP_LAST_ACK)

enum direction {
	UNKNOWN, /* the connection is older than this program, or its socket was removed from `sockets` */
	INCOMING,
	OUTGOING,
};

enum outcome {
	SUCCEEDED = 1,
	REFUSED,
	TIMED_OUT,
	UNREACHABLE,
};

/* `decode.rs` reads these structs. They have no padding, because the kernel compares keys byte by byte. */
struct process {
	u64 start_ns;
	u32 pid; /* 0: none */
	u32 zero;
};

struct task {
	struct process ancestors[ANCESTORS_MAX];
	char name[16];
};

struct flow {
	struct process process;
	u8 local[16];
	u8 remote[16];
	u32 netns;
	u16 local_port; /* both ports in network byte order. The client's port is 0, unless the direction is UNKNOWN */
	u16 remote_port;
	u64 direction;
	u64 cookie; /* 0 if the socket has none. With a cookie, the struct describes a single connection */
};

struct counters {
	u64 count;
	u64 sent;
	u64 received;
	u64 retransmits;
	u64 rtt_us; /* of the last connection; 0: never measured */
	u16 client_ports[CLIENT_PORTS]; /* of the last connections, in network byte order; 0: none */
};

enum counter {
	EVENTS,       /* changes of state */
	LOST_SOCKETS, /* a socket could not be stored, so its process is unknown */
	LOST_TASKS,   /* a process could not be stored, so its ancestors are unknown */
	LOST_ENDED,   /* an ended connection was not counted */
	LOST_REPORTS, /* a ring buffer was full: a later scan finds the connection */
	ENDED,        /* connections that were added to `ended` */
	COUNTERS,
};

/* What is stored for a socket. */
struct opened {
	struct process process;
	u32 direction;
	u32 foreign; /* the process is in another pid namespace, so the connection belongs to another host */
};

struct {
	NUMBER(type, LRU_HASH);
	NUMBER(max_entries, SOCKETS_MAX);
	TYPE(key, struct sock *);
	TYPE(value, struct opened);
} sockets SECTION(".maps");

/*
 * The key of a socket in `sockets`: the address of a copy of the pointer. After a helper has read a pointer from the stack, the
 * verifier of Linux 6.1 and older treats it as a plain number. So `&sk` would make `sk` unusable.
 */
#define SOCKET_KEY(sk) (&(struct sock *){ sk })

struct {
	NUMBER(type, LRU_HASH);
	NUMBER(max_entries, TASKS_MAX);
	TYPE(key, struct process);
	TYPE(value, struct task);
} tasks SECTION(".maps");

struct ended_map {
	NUMBER(type, HASH);
	NUMBER(map_flags, BPF_F_NO_PREALLOC);
	NUMBER(max_entries, ENDED_MAX);
	TYPE(key, struct flow);
	TYPE(value, struct counters);
} ended_a SECTION(".maps"), ended_b SECTION(".maps");

/* Contains `ended_a` or `ended_b`: the map that this program writes to. User space reads the other one. */
struct {
	NUMBER(type, ARRAY_OF_MAPS);
	NUMBER(max_entries, 1);
	NUMBER(key_size, 4);
	NUMBER(value_size, 4);
	struct ended_map *values[];
} ended SECTION(".maps");

/*
 * Counts the attempts to connect. A key is a flow without a local address, with the outcome in place of the cookie. A key
 * that has only a process and a namespace counts the entries of this client. Each drain empties the map.
 */
struct {
	NUMBER(type, HASH);
	NUMBER(map_flags, BPF_F_NO_PREALLOC);
	NUMBER(max_entries, ATTEMPTS_MAX);
	TYPE(key, struct flow);
	TYPE(value, u64);
} attempts SECTION(".maps");

struct destination {
	u8 address[16];
	u64 port;
};

/* When an attempt to connect to a destination has last failed. */
struct {
	NUMBER(type, LRU_HASH);
	NUMBER(max_entries, FAILED_MAX);
	TYPE(key, struct destination);
	TYPE(value, u64);
} failed_at SECTION(".maps");

/* Number of drains so far. Written by user space. */
struct {
	NUMBER(type, ARRAY);
	NUMBER(max_entries, 1);
	TYPE(key, u32);
	TYPE(value, u32);
} drains SECTION(".maps");

/*
 * Stores when each flow had its last new connection. The hash of the flow selects its slot. The slot contains the
 * upper half of the hash, and the number of drains at that time.
 */
struct {
	NUMBER(type, ARRAY);
	NUMBER(max_entries, SLOTS_MAX);
	TYPE(key, u32);
	TYPE(value, u64);
} slots SECTION(".maps");

/* The network namespaces for which `report_change` was called. */
struct {
	NUMBER(type, RINGBUF);
	NUMBER(max_entries, RING_BYTES);
} reports SECTION(".maps");

/* A young process that continues a series. */
struct client {
	struct process process;
	u64 netns;
};

struct {
	NUMBER(type, RINGBUF);
	NUMBER(max_entries, RING_BYTES);
} series_clients SECTION(".maps");

/* The network namespaces in which the series of a server has a new flow. Each drain reads them. */
struct {
	NUMBER(type, RINGBUF);
	NUMBER(max_entries, RING_BYTES);
} series_reports SECTION(".maps");

struct {
	NUMBER(type, PERCPU_ARRAY);
	NUMBER(max_entries, COUNTERS);
	TYPE(key, u32);
	TYPE(value, u64);
} counters SECTION(".maps");

INLINE void count(u32 counter)
{
	u64 *value = bpf_map_lookup_elem(&counters, &counter);

	if (value)
		*value += 1; /* not atomic, because each CPU has its own counter */
}

/* The pid of a process in PID_NAMESPACE. 0 if the process is outside that namespace. */
INLINE u32 pid_of(struct task_struct *leader)
{
	struct pid *pid = READ(leader->thread_pid);
	u32 level = READ(pid->level);

	/* If this loop were unrolled, it would take up most of the program. */
#pragma clang loop unroll(disable)
	for (u64 i = 0; i < PID_LEVELS_MAX; i++) {
		struct upid upid;
		u64 last = level;

		/* Hides `level` from clang. Version 19 would join both bounds in a countdown, whose end Linux 5.10 cannot prove. */
		asm volatile("" : "+r"(last));
		if (i > last)
			return 0;
		if (bpf_probe_read_kernel(&upid, sizeof(upid), &pid->numbers[i]))
			return 0;
		if (READ(upid.ns->ns.inum) == PID_NAMESPACE)
			return upid.nr;
	}
	return 0;
}

INLINE void store_task(struct task_struct *leader, const struct process *process)
{
	struct task *stored = bpf_map_lookup_elem(&tasks, process);
	struct task_struct *parent = leader;
	struct task task = {};

	bpf_probe_read_kernel(task.name, sizeof(task.name), &leader->comm);
	if (stored) {
		/* The process may have executed another program. */
		__builtin_memcpy(stored->name, task.name, sizeof(task.name));
		return;
	}
#pragma clang loop unroll(disable)
	for (int i = 0; i < ANCESTORS_MAX; i++) {
		parent = READ(parent->real_parent);
		parent = READ(parent->group_leader);
		task.ancestors[i].pid = pid_of(parent);
		if (!task.ancestors[i].pid)
			break;
		task.ancestors[i].start_ns = READ(parent->start_boottime);
	}
	if (bpf_map_update_elem(&tasks, process, &task, BPF_ANY))
		count(LOST_TASKS);
}

/* Stores the current task as the owner of a socket. */
INLINE void set_owner_to_current(struct opened *opened)
{
	struct task_struct *task = bpf_get_current_task();
	struct task_struct *leader = READ(task->group_leader);

	if (READ(task->flags) & PF_KTHREAD)
		return; /* a kernel thread, for example of NFS, or one that closes the socket of a process */
	opened->process.pid = pid_of(leader);
	if (!opened->process.pid) {
		opened->foreign = 1;
		return;
	}
	opened->process.start_ns = READ(leader->start_boottime);
	store_task(leader, &opened->process);
}

INLINE void store_socket(struct sock *sk, const struct opened *opened)
{
	if (bpf_map_update_elem(&sockets, SOCKET_KEY(sk), opened, BPF_ANY))
		count(LOST_SOCKETS);
}

INLINE void opening(struct sock *sk, u32 direction)
{
	struct opened opened = { .direction = direction };

	if (direction == OUTGOING)
		set_owner_to_current(&opened);
	store_socket(sk, &opened);
}

/* A process closes its end of a connection. */
INLINE void closing(struct sock *sk)
{
	struct opened *stored = bpf_map_lookup_elem(&sockets, SOCKET_KEY(sk));
	struct opened opened = {};

	if (!sk->sk_lock.owned)
		return;
	if (!stored) {
		set_owner_to_current(&opened);
		store_socket(sk, &opened);
	} else if (!stored->process.pid && !stored->foreign) {
		set_owner_to_current(stored);
	}
}

/* Writes an address of a socket to `to`. A v4 address becomes a v4-mapped v6 address: ::ffff:a.b.c.d */
INLINE void address(u8 to[16], struct sock *sk, u32 v4, const struct in6_addr *v6)
{
	if (sk->__sk_common.skc_family == AF_INET6) {
		bpf_probe_read_kernel(to, 16, v6);
	} else {
		to[10] = to[11] = 0xff;
		*(u32 *)&to[12] = v4;
	}
}

/* Fills in all fields except the cookie. Returns 0 if `sk` is no TCP socket. */
INLINE int fill_flow(struct flow *flow, struct sock *sk, const struct opened *opened)
{
	struct tcp_sock *tcp = bpf_skc_to_tcp_sock(sk);

	if (!tcp)
		return 0;
	flow->process = opened->process;
	flow->direction = opened->direction;
	flow->netns = sk->__sk_common.skc_net.net->ns.inum;
	address(flow->local, sk, sk->__sk_common.skc_rcv_saddr, &sk->__sk_common.skc_v6_rcv_saddr);
	address(flow->remote, sk, sk->__sk_common.skc_daddr, &sk->__sk_common.skc_v6_daddr);
	if (opened->direction != OUTGOING)
		flow->local_port = tcp->inet_conn.icsk_inet.inet_sport;
	if (opened->direction != INCOMING)
		flow->remote_port = sk->__sk_common.skc_dport;
	return 1;
}

/* FNV-1a over 64-bit words. The last step improves the low bits, which select the slot. */
INLINE u64 hash(const struct flow *flow)
{
	const u64 *words = (const u64 *)flow;
	u64 hash = 0xcbf29ce484222325ULL;

	for (u32 i = 0; i < sizeof(*flow) / 8; i++)
		hash = (hash ^ words[i]) * 0x100000001b3ULL;
	return hash ^ hash >> 29;
}

/* Wakes user space, because something is new in this network namespace. */
INLINE void report_change(u32 netns)
{
	if (bpf_ringbuf_output(&reports, &netns, sizeof(netns), 0))
		count(LOST_REPORTS);
}

/* Returns the number of drains since the flow was last marked, or NEVER. Marks it if `marks` is not 0. */
INLINE u32 age_of(const struct flow *flow, int marks)
{
	u64 key = hash(flow);
	u32 zero = 0;
	u32 index = key % SLOTS_MAX;
	u32 *drain = bpf_map_lookup_elem(&drains, &zero);
	u64 *slot = bpf_map_lookup_elem(&slots, &index);

	if (!drain || !slot)
		return NEVER;
	u64 last = *slot;
	u64 tag = key >> 32 << 32;
	u32 now = *drain;
	if (marks)
		*slot = tag | now;
	return last && (last ^ tag) >> 32 == 0 ? now - (u32)last : NEVER;
}

/* The key of a flow has no cookie. These values in its place make two further kinds of keys. */
#define KEY_OF_SERIES 1
#define KEY_OF_SERIES_REPORT 2

INLINE int is_young(const struct process *process)
{
	return bpf_ktime_get_boot_ns() - process->start_ns < SHORT_PROCESS_NS;
}

/* Turns the flow of a young client into the key of its series. Its connections count for its nearest older ancestor. */
INLINE void make_client_series(struct flow *flow)
{
	struct task *task = bpf_map_lookup_elem(&tasks, &flow->process);

	__builtin_memset(&flow->process, 0, sizeof(flow->process));
	flow->cookie = KEY_OF_SERIES;
	if (!task)
		return;
#pragma clang loop unroll(full)
	for (int i = ANCESTORS_MAX - 1; i >= 0; i--) {
		if (!is_young(&task->ancestors[i]))
			flow->process = task->ancestors[i];
	}
}

/*
 * Turns the flow of a server into the key of its series. Clients in private networks have their own series, because the
 * map does not show them as the Internet.
 */
INLINE void make_server_series(struct flow *flow)
{
	u8 kind = is_private(flow->remote);

	__builtin_memset(&flow->process, 0, sizeof(flow->process));
	__builtin_memset(flow->remote, 0, sizeof(flow->remote));
	flow->remote[0] = kind;
	flow->cookie = KEY_OF_SERIES;
}

/* Reports a new flow of a client. Only short processes start and prolong a series: see `closed`. */
INLINE void new_client_flow(struct flow *flow)
{
	struct client client = { .process = flow->process, .netns = flow->netns };

	make_client_series(flow);
	if (!is_young(&client.process) || age_of(flow, 0) >= SERIES_DRAINS)
		report_change(flow->netns);
	else if (bpf_ringbuf_output(&series_clients, &client, sizeof(client), 0))
		count(LOST_REPORTS);
}

/* Reports a new flow of a server. Each one starts or prolongs a series. */
INLINE void new_server_flow(struct flow *flow)
{
	u32 netns = flow->netns;

	make_server_series(flow);
	if (age_of(flow, 1) >= SERIES_DRAINS) {
		report_change(netns);
		return;
	}
	/* One report for each series and drain is enough. */
	flow->cookie = KEY_OF_SERIES_REPORT;
	if (age_of(flow, 1) && bpf_ringbuf_output(&series_reports, &netns, sizeof(netns), BPF_RB_NO_WAKEUP))
		count(LOST_REPORTS);
}

/* Adds 1 to an entry of `attempts`. Returns its new value, or 0 if the map is full. */
INLINE u64 increment(const struct flow *key)
{
	u64 *sum = bpf_map_lookup_elem(&attempts, key);
	u64 one = 1;

	if (!sum)
		return !bpf_map_update_elem(&attempts, key, &one, BPF_NOEXIST);
	__sync_fetch_and_add(sum, 1);
	return *sum;
}

/* Counts an attempt to connect. That of a young process counts for its nearest older ancestor. */
INLINE void count_attempt(const struct flow *flow, u64 outcome)
{
	struct destination destination = { .port = flow->remote_port };

	__builtin_memcpy(destination.address, flow->remote, sizeof(destination.address));
	if (outcome == SUCCEEDED) {
		u64 *at = bpf_map_lookup_elem(&failed_at, &destination);

		if (!at || *at + RECENTLY_FAILED_NS < bpf_ktime_get_boot_ns())
			return;
	}
	struct flow client = { .process = flow->process, .netns = flow->netns };

	if (is_young(&client.process))
		make_client_series(&client);
	client.cookie = 0;
	struct flow key = client;

	__builtin_memcpy(key.remote, flow->remote, sizeof(key.remote));
	key.remote_port = flow->remote_port;
	key.cookie = outcome;
	if (!bpf_map_lookup_elem(&attempts, &key)) {
		u64 now = bpf_ktime_get_boot_ns();

		if (increment(&client) > ATTEMPTS_PER_CLIENT_MAX)
			return;
		if (outcome != SUCCEEDED)
			bpf_map_update_elem(&failed_at, &destination, &now, BPF_ANY);
	}
	increment(&key);
}

/* The outcome of an attempt that has ended in SYN_SENT. Without an error, the client has given up. */
INLINE u64 failure_of(int error)
{
	if (error == ECONNREFUSED)
		return REFUSED;
	return !error || error == ETIMEDOUT ? TIMED_OUT : UNREACHABLE;
}

/* Reports the first connection of a flow in a while. */
INLINE void established(struct sock *sk)
{
	struct opened *opened = bpf_map_lookup_elem(&sockets, SOCKET_KEY(sk));
	struct flow flow = {};

	if (!opened || opened->foreign || !fill_flow(&flow, sk, opened))
		return;
	if (flow.direction == OUTGOING)
		count_attempt(&flow, SUCCEEDED);
	if (age_of(&flow, 1) < QUIET_DRAINS)
		return;
	if (flow.direction == INCOMING)
		new_server_flow(&flow);
	else
		new_client_flow(&flow);
}

/* A process starts or stops listening. */
INLINE void listening(struct sock *sk)
{
	struct opened opened = {};

	set_owner_to_current(&opened);
	if (!opened.foreign)
		report_change(sk->__sk_common.skc_net.net->ns.inum);
}

INLINE void add_ended(struct flow *flow, struct sock *sk)
{
	struct tcp_sock *tcp = bpf_skc_to_tcp_sock(sk);
	u32 zero = 0;
	void *map = bpf_map_lookup_elem(&ended, &zero);
	struct counters none = {};
	struct counters *sum;

	if (!tcp || !map)
		return;
	u64 local_port = FIELD(tcp->inet_conn.icsk_inet.inet_sport), remote_port = FIELD(sk->__sk_common.skc_dport);

	sum = bpf_map_lookup_elem(map, flow);
	if (!sum) {
		bpf_map_update_elem(map, flow, &none, BPF_NOEXIST);
		sum = bpf_map_lookup_elem(map, flow);
	}
	if (!sum) {
		count(LOST_ENDED);
		return;
	}
	sum->client_ports[sum->count % CLIENT_PORTS] = flow->direction == INCOMING ? remote_port : local_port;
	__sync_fetch_and_add(&sum->count, 1);
	__sync_fetch_and_add(&sum->sent, tcp->bytes_acked);
	__sync_fetch_and_add(&sum->received, tcp->bytes_received);
	__sync_fetch_and_add(&sum->retransmits, tcp->total_retrans);
	if (tcp->srtt_us)
		sum->rtt_us = tcp->srtt_us >> 3; /* the kernel stores eight times the value */
	count(ENDED);
}

INLINE void closed(struct sock *sk, int state)
{
	struct opened *stored = bpf_map_lookup_elem(&sockets, SOCKET_KEY(sk));
	struct opened opened = {};
	struct flow flow = {};

	if (stored) {
		opened = *stored;
		bpf_map_delete_elem(&sockets, SOCKET_KEY(sk));
	}
	if (state == TCP_SYN_SENT) {
		opened.direction = UNKNOWN; /* so that the flow gets both ports */
		/* A socket that has found no free port has sent nothing. */
		if (!opened.foreign && fill_flow(&flow, sk, &opened) && flow.local_port)
			count_attempt(&flow, failure_of(sk->sk_err));
		return;
	}
	if (!(1 << state & CONNECTED))
		return; /* the connection was never established */
	/*
	 * If the other end reset the connection, or if it timed out, the socket has an error. The current task ended the
	 * connection only if the socket has no error.
	 */
	if (!opened.process.pid && !opened.foreign && sk->sk_lock.owned && !sk->sk_err)
		set_owner_to_current(&opened);
	if (opened.foreign || !fill_flow(&flow, sk, &opened))
		return;
	flow.cookie = sk->__sk_common.skc_cookie.counter;
	add_ended(&flow, sk);
	if (opened.direction == OUTGOING && is_young(&opened.process)) {
		make_client_series(&flow);
		age_of(&flow, 1);
	}
}

SECTION("tp_btf/inet_sock_set_state")
int inet_sock_set_state(u64 *ctx)
{
	struct sock *sk = (struct sock *)ctx[0];
	int from = ctx[1];
	int to = ctx[2];

	if (sk->sk_protocol != IPPROTO_TCP)
		return 0;
	count(EVENTS);
	if (to == TCP_SYN_SENT)
		opening(sk, OUTGOING);
	else if (from == TCP_LISTEN && to == TCP_SYN_RECV)
		opening(sk, INCOMING);
	else if (to == TCP_ESTABLISHED)
		established(sk);
	else if (to == TCP_FIN_WAIT1 || to == TCP_LAST_ACK)
		closing(sk);
	else if (to == TCP_LISTEN || from == TCP_LISTEN)
		listening(sk);
	else if (to == TCP_CLOSE)
		closed(sk, from);
	return 0;
}

/* Maximum number of entries of `closed_udp` between two drains. The flows of further sockets have no process. */
#define CLOSED_UDP_MAX 1024

struct udp_socket {
	u32 netns;
	u32 port;
};

/* The UDP sockets that were closed since the last drain, with their processes. */
struct {
	NUMBER(type, HASH);
	NUMBER(map_flags, BPF_F_NO_PREALLOC);
	NUMBER(max_entries, CLOSED_UDP_MAX);
	TYPE(key, struct udp_socket);
	TYPE(value, struct process);
} closed_udp SECTION(".maps");

/* Runs when a process closes a socket. The kernel ignores the result, so this program cannot affect the process. */
SECTION("cgroup/sock_release")
int sock_release(void *ctx)
{
	struct sock *sk = 0;

	/* The context is the socket. The verifier allows its fields to be read only through a copy that is a plain number. */
	bpf_probe_read_kernel(&sk, sizeof(sk), &(void *){ ctx });
	if (READ(sk->sk_protocol) != IPPROTO_UDP)
		return 1;

	struct net *net = READ(sk->__sk_common.skc_net.net);
	struct udp_socket key = { .netns = READ(net->ns.inum), .port = READ(sk->__sk_common.skc_num) };
	struct opened opened = {};

	if (key.port)
		set_owner_to_current(&opened);
	if (opened.process.pid)
		bpf_map_update_elem(&closed_udp, &key, &opened.process, BPF_ANY);
	return 1;
}

/* The network namespace of a socket. 0 unless it uses TCP or UDP. */
INLINE u32 inet_netns(struct socket *socket)
{
	struct sock *sk = READ(socket->sk);

	if (!sk)
		return 0;
	u16 family = READ(sk->__sk_common.skc_family);
	if (family != AF_INET && family != AF_INET6)
		return 0;
	u16 protocol = READ(sk->sk_protocol);
	if (protocol != IPPROTO_TCP && protocol != IPPROTO_UDP)
		return 0;
	struct net *net = READ(sk->__sk_common.skc_net.net);
	return READ(net->ns.inum);
}

/* One row of `holders`. */
struct holder {
	u64 inode;
	struct process process;
	u32 netns; /* 0 unless the socket uses TCP or UDP */
	u32 fd;
};

/* Lists the open sockets of all processes in the reader's pid namespace: one row for each file descriptor of a socket. */
SECTION("iter/task_file")
int holders(struct bpf_iter__task_file *ctx)
{
	struct task_struct *task = ctx->task;
	struct file *file = ctx->file;
	struct holder holder = {};

	if (!task || !file || (file->f_inode->i_mode & S_IFMT) != S_IFSOCK)
		return 0;
	struct socket *socket = READ(file->private_data);
	if (!socket)
		return 0; /* opened with O_PATH */
	holder.netns = inet_netns(socket);
	holder.fd = ctx->fd;
	holder.inode = file->f_inode->i_ino;
	holder.process.pid = pid_of(task->group_leader);
	holder.process.start_ns = task->group_leader->start_boottime;
	bpf_seq_write(ctx->meta->seq, &holder, sizeof(holder));
	return 0;
}
