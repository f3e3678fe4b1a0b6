/* The C interface of dqlite 1.18, as Quire's libdqlite has it. See docs/libdqlite.md.
 *
 * Any thread may call these functions, but only one at a time for each node. They copy the texts
 * that they get. A result of type int is one of the four below, unless its comment says otherwise.
 */
#ifndef DQLITE_H
#define DQLITE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Programs rely on getting these names from here. The library itself has an SQLite of its own. */
#ifdef __has_include
#if __has_include(<sqlite3.h>)
#include <sqlite3.h>
#endif
#endif

#ifdef __cplusplus
extern "C" {
#endif

enum { DQLITE_OK = 0, DQLITE_ERROR = 1, DQLITE_MISUSE = 2, DQLITE_NOMEM = 3 };

#define DQLITE_VERSION_MAJOR 1
#define DQLITE_VERSION_MINOR 18
#define DQLITE_VERSION_RELEASE 6
#define DQLITE_VERSION_NUMBER 11806

/* Codes in answers to clients. */
#define SQLITE_IOERR_NOT_LEADER 10250
#define SQLITE_IOERR_LEADERSHIP_LOST 10506

/* Returns DQLITE_VERSION_NUMBER. */
int dqlite_version_number(void);
extern const char *dqlite_version_string;

/* ---- The life of a node */

typedef struct dqlite_node dqlite_node;
typedef unsigned long long dqlite_node_id;

/* Returns a new id. It founds no cluster. */
dqlite_node_id dqlite_generate_node_id(const char *address);

/* Touches no file. Sets *node also on failure, for dqlite_node_errmsg and dqlite_node_destroy.
 * In an empty directory, the ids 1 and 0x2dc171858c3155be found a cluster. Others wait to be added. */
int dqlite_node_create(dqlite_node_id id, const char *address, const char *dir, dqlite_node **node);

/* Returns when the node accepts connections. Only a lone voter knows its leader by then. */
int dqlite_node_start(dqlite_node *node);

/* Gives leadership and vote to other members, as far as it can. */
int dqlite_node_handover(dqlite_node *node);

/* Frees threads, address and directory. Fails if an error had ended the node before. */
int dqlite_node_stop(dqlite_node *node);

/* Also stops a running node. Accepts NULL. */
void dqlite_node_destroy(dqlite_node *node);

/* The reason of the last failure. The text is valid until the next call for this node. */
const char *dqlite_node_errmsg(dqlite_node *node);

/* ---- Settings. While the node runs, they return DQLITE_MISUSE. */

/* Binds at once: IP, IP:PORT, @NAME, or @ for a free name. The default port is 8080, and the
 * default address the node's own. A name accepts connections only from this process. */
int dqlite_node_set_bind_address(dqlite_node *node, const char *address);

/* Returns that address with the chosen name, or NULL. */
const char *dqlite_node_get_bind_address(dqlite_node *node);

/* Returns 0, and in *fd a connected TCP or Unix socket, which the library then owns. It may block.
 * A thread of the library calls it for each connection to another member. */
typedef int (*dqlite_connect_func)(void *arg, const char *address, int *fd);
int dqlite_node_set_connect_func(dqlite_node *node, dqlite_connect_func connect, void *arg);

/* From 1 ms to an hour. Heartbeats come after 1.5 times this, and elections after 15 times this,
 * but never sooner than by Quire's defaults. */
int dqlite_node_set_network_latency(dqlite_node *node, unsigned long long nanoseconds);
int dqlite_node_set_network_latency_ms(dqlite_node *node, unsigned milliseconds);

int dqlite_node_set_failure_domain(dqlite_node *node, unsigned long long code);

/* How long a writer waits for other writers. The default is 5 s. */
int dqlite_node_set_busy_timeout(dqlite_node *node, unsigned milliseconds);

/* With role management the leader keeps these numbers, by default 3 and 3. */
int dqlite_node_enable_role_management(dqlite_node *node);
int dqlite_node_set_target_voters(dqlite_node *node, int voters);
int dqlite_node_set_target_standbys(dqlite_node *node, int standbys);

/* ---- Settings that are accepted, and have no effect */

enum { DQLITE_SNAPSHOT_TRAILING_STATIC = 0, DQLITE_SNAPSHOT_TRAILING_DYNAMIC = 1 };

/* trailing must be at least 4, and at least threshold. */
int dqlite_node_set_snapshot_params(dqlite_node *node, unsigned threshold, unsigned trailing);
int dqlite_node_set_snapshot_params_v2(dqlite_node *node, unsigned threshold, unsigned trailing, int strategy);
int dqlite_node_set_snapshot_compression(dqlite_node *node, bool is_on);
int dqlite_node_set_auto_recovery(dqlite_node *node, bool is_on);
int dqlite_node_set_block_size(dqlite_node *node, size_t bytes);
int dqlite_node_set_pool_thread_count(dqlite_node *node, unsigned count);
int dqlite_node_enable_disk_mode(dqlite_node *node);

/* ---- The directory of a node that does not run. The node's own id and address do not matter. */

typedef struct dqlite_node_info {
	dqlite_node_id id;
	const char *address;
} dqlite_node_info;

typedef struct dqlite_node_info_ext {
	uint64_t size; /* sizeof this struct */
	uint64_t id;
	uint64_t address;     /* a const char * */
	uint64_t dqlite_role; /* 0 voter, 1 stand-by, 2 spare */
} dqlite_node_info_ext;

#define DQLITE_NODE_INFO_EXT_SZ_ORIG 32U

/* Makes these nodes the cluster, from the next start on. Call it with the same list for each of
 * them, or for one, and copy its directory. Without roles, all vote. */
int dqlite_node_recover(dqlite_node *node, dqlite_node_info members[], int count);
int dqlite_node_recover_ext(dqlite_node *node, dqlite_node_info_ext members[], int count);

/* The directory with the highest term, and then the highest index, is the newest. Zeros if empty. */
int dqlite_node_describe_last_entry(dqlite_node *node, uint64_t *index, uint64_t *term);

/* ---- dqlite's experimental interface. Programs link, but each call fails or returns 0 as id. */

typedef struct dqlite_server dqlite_server;

int dqlite_server_create(const char *dir, dqlite_server **server);
int dqlite_server_set_address(dqlite_server *server, const char *address);
int dqlite_server_set_auto_bootstrap(dqlite_server *server, bool is_on);
int dqlite_server_set_auto_join(dqlite_server *server, const char *const *addresses, unsigned count);
int dqlite_server_set_bind_address(dqlite_server *server, const char *address);
int dqlite_server_set_connect_func(dqlite_server *server, dqlite_connect_func connect, void *arg);
int dqlite_server_start(dqlite_server *server);
int dqlite_server_handover(dqlite_server *server);
int dqlite_server_stop(dqlite_server *server);
dqlite_node_id dqlite_server_get_id(dqlite_server *server);
void dqlite_server_destroy(dqlite_server *server);

#ifdef __cplusplus
}
#endif

#endif
