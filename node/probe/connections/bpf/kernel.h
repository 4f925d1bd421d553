/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0-only */
/*
 * What the BPF programs need from the kernel: the fields that they read, and the BPF helpers that they call.
 *
 * Only the names of structs and fields must be right. The loader takes their offsets from the BTF of the running kernel (CO-RE).
 * Use only what Linux 5.10 has. `make test-kernels` runs the program on old and new kernels.
 */

typedef unsigned char u8;
typedef unsigned short u16;
typedef unsigned int u32;
typedef unsigned long long u64;
typedef long long s64;

struct seq_file;

#ifdef __bpf__
#pragma clang attribute push(__attribute__((preserve_access_index)), apply_to = record)
#endif

struct ns_common {
	u32 inum;
};

struct net {
	struct ns_common ns;
};

struct in6_addr {
	union {
		u32 u6_addr32[4];
	} in6_u;
};

struct sock_common {
	u32 skc_daddr;
	u32 skc_rcv_saddr;
	u16 skc_dport;
	u16 skc_num;
	u16 skc_family;
	struct {
		struct net *net;
	} skc_net;
	struct {
		s64 counter;
	} skc_cookie;
	struct in6_addr skc_v6_daddr;
	struct in6_addr skc_v6_rcv_saddr;
};

struct sock {
	struct sock_common __sk_common;
	struct {
		int owned;
	} sk_lock;
	int sk_err;
	u32 sk_max_ack_backlog;
	u16 sk_protocol;
};

struct inet_sock {
	struct sock sk;
	u16 inet_sport;
};

struct inet_connection_sock {
	struct inet_sock icsk_inet;
};

struct tcp_sock {
	struct inet_connection_sock inet_conn;
	u64 bytes_received;
	u64 bytes_acked;
	u32 total_retrans;
	u32 srtt_us;
};

struct socket {
	struct sock *sk;
};

struct inode {
	u16 i_mode;
	u64 i_ino;
};

struct file {
	struct inode *f_inode;
	void *private_data;
};

struct pid_namespace {
	struct ns_common ns;
};

struct upid {
	int nr;
	struct pid_namespace *ns;
};

struct pid {
	u32 level;
	struct upid numbers[1];
};

struct task_struct {
	u32 flags;
	struct task_struct *real_parent;
	struct task_struct *group_leader;
	struct pid *thread_pid;
	u64 start_boottime;
	char comm[16];
};

struct bpf_iter_meta {
	struct seq_file *seq;
};

struct bpf_iter__task_file {
	struct bpf_iter_meta *meta;
	struct task_struct *task;
	u32 fd;
	struct file *file;
};

#ifdef __bpf__
#pragma clang attribute pop
#endif

/* linux/bpf.h: these layouts never change. */
struct bpf_sock {
	u32 before_type[2];
	u32 type;
	u32 before_src_ip4[3];
	u32 src_ip4;
	u32 src_ip6[4];
	u32 src_port; /* in the byte order of this machine, unlike the other addresses and ports */
	u16 dst_port;
	u32 dst_ip4;
	u32 dst_ip6[4];
	u32 state;
};

struct bpf_tcp_sock {
	u32 before_bytes_received[20];
	u64 bytes_received;
};

/* The two forms of `struct bpf_sock_tuple`. */
struct tuple_v4 {
	u32 saddr, daddr;
	u16 sport, dport;
};

struct tuple_v6 {
	u32 saddr[4], daddr[4];
	u16 sport, dport;
};

struct __sk_buff {
	u32 len;
	u32 before_data[18];
#ifdef __bpf__
	u32 data, data_end; /* the verifier makes them pointers */
#else
	unsigned long data, data_end;
#endif
	u32 before_sk[21];
	struct bpf_sock *sk;
};

/* asm/errno.h, linux/net.h, linux/socket.h, linux/in.h, linux/sched.h, linux/stat.h, net/tcp_states.h */
#define E2BIG 7
#define ETIMEDOUT 110
#define ECONNREFUSED 111
#define SOCK_STREAM 1
#define SOCK_DGRAM 2
#define AF_INET 2
#define AF_INET6 10
#define IPPROTO_TCP 6
#define IPPROTO_UDP 17
#define PF_KTHREAD 0x00200000
#define S_IFMT 0170000
#define S_IFSOCK 0140000

enum {
	TCP_ESTABLISHED = 1,
	TCP_SYN_SENT,
	TCP_SYN_RECV,
	TCP_FIN_WAIT1,
	TCP_FIN_WAIT2,
	TCP_TIME_WAIT,
	TCP_CLOSE,
	TCP_CLOSE_WAIT,
	TCP_LAST_ACK,
	TCP_LISTEN,
	TCP_CLOSING,
};

/* linux/bpf.h: map types, flags, and helpers by number. */
enum {
	HASH = 1,
	ARRAY = 2,
	PERCPU_ARRAY = 6,
	LRU_HASH = 9,
	ARRAY_OF_MAPS = 12,
	SK_STORAGE = 24,
	RINGBUF = 27,
};

#define BPF_F_NO_PREALLOC 1
#define BPF_F_CURRENT_NETNS -1LL
#define BPF_ANY 0
#define BPF_NOEXIST 1
#define BPF_RB_NO_WAKEUP 1
#define BPF_SK_STORAGE_GET_F_CREATE 1

/* On the host, the tests define the helpers as functions. */
#ifdef __bpf__
#define HELPER(number, result, name, parameters) static result(*const name) parameters = (void *)number
#else
#define HELPER(number, result, name, parameters) result name parameters
#endif

HELPER(1, void *, bpf_map_lookup_elem, (void *map, const void *key));
HELPER(2, long, bpf_map_update_elem, (void *map, const void *key, const void *value, u64 flags));
HELPER(3, long, bpf_map_delete_elem, (void *map, const void *key));
HELPER(5, u64, bpf_ktime_get_ns, (void));
HELPER(7, u32, bpf_get_prandom_u32, (void));
HELPER(26, long, bpf_skb_load_bytes, (const void *skb, u32 offset, void *to, u32 size));
HELPER(35, struct task_struct *, bpf_get_current_task, (void));
HELPER(84, struct bpf_sock *, bpf_sk_lookup_tcp, (void *skb, void *tuple, u32 size, u64 netns, u64 flags));
HELPER(86, long, bpf_sk_release, (struct bpf_sock *sk));
HELPER(95, struct bpf_sock *, bpf_sk_fullsock, (struct bpf_sock *sk));
HELPER(96, struct bpf_tcp_sock *, bpf_tcp_sock, (struct bpf_sock *sk));
HELPER(107, void *, bpf_sk_storage_get, (void *map, void *sk, void *value, u64 flags));
HELPER(113, long, bpf_probe_read_kernel, (void *to, u32 size, const void *from));
HELPER(125, u64, bpf_ktime_get_boot_ns, (void));
HELPER(127, long, bpf_seq_write, (struct seq_file *to, const void *data, u32 size));
HELPER(128, u64, bpf_sk_cgroup_id, (void *sk));
HELPER(130, long, bpf_ringbuf_output, (void *ring, void *data, u64 size, u64 flags));
HELPER(131, void *, bpf_ringbuf_reserve, (void *ring, u64 size, u64 flags));
HELPER(132, void, bpf_ringbuf_submit, (void *data, u64 flags));
HELPER(137, struct tcp_sock *, bpf_skc_to_tcp_sock, (void *sk));

/* Reads a field through a pointer whose type the verifier does not know. The result is 0 if the address is invalid. */
#define READ(field)                                                                                                    \
	({                                                                                                             \
		typeof(field) value;                                                                                   \
		bpf_probe_read_kernel(&value, sizeof(value), &(field));                                                \
		value;                                                                                                 \
	})

/*
 * Reads a field of a struct of linux/bpf.h. The verifier needs one instruction with a fixed offset for each field, but clang would
 * share an instruction between two branches.
 */
#define FIELD(field)                                                                                                   \
	({                                                                                                             \
		u64 value = field;                                                                                     \
		asm volatile("" : "+r"(value));                                                                        \
		value;                                                                                                 \
	})

/* Macros to declare maps and functions. The loader reads the properties of a map from the types of its members. */
#define SECTION(name) __attribute__((section(name), used))
#define NUMBER(name, number) int(*name)[number]
#define TYPE(name, of) typeof(of) *name
#define INLINE static inline __attribute__((always_inline))
/* The verifier checks such a function only once, however often a loop calls it. Its arguments are the context and numbers. */
#define SEPARATE __attribute__((noinline))
#define UNUSED __attribute__((unused))

/* Converts between the byte orders of the network and of this machine. */
#if __BYTE_ORDER__ == __ORDER_BIG_ENDIAN__
#define BIG16(number) ((u16)(number))
#define BIG32(number) ((u32)(number))
#else
#define BIG16(number) __builtin_bswap16(number)
#define BIG32(number) __builtin_bswap32(number)
#endif

/* Whether an address is a loopback address or belongs to a private network (RFC 1918, RFC 4193). */
INLINE int is_private(const u8 address[16])
{
	const u8 *v4 = &address[12];

	if (address[0])
		return (address[0] & 0xfe) == 0xfc;
	if (!address[10])
		return 1; /* ::1 */
	return v4[0] == 10 || v4[0] == 127 || (v4[0] == 172 && (v4[1] & 0xf0) == 16) || (v4[0] == 192 && v4[1] == 168);
}
