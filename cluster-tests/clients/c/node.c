/* Calls the library as a C program would, and fails at the first wrong result.
 * Usage: node DIR. Prints its bind address, and runs a single node until its input ends. */
#include <dirent.h>
#include <dqlite.h>
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#define CHECK(condition) \
	do { \
		if (!(condition)) { \
			fprintf(stderr, "line %d: %s (%s)\n", __LINE__, #condition, dqlite_node_errmsg(node)); \
			exit(1); \
		} \
	} while (0)

static dqlite_node *node;

static int names_in(const char *path) {
	int count = 0;
	DIR *dir = opendir(path);
	for (struct dirent *entry; (entry = readdir(dir));) count += entry->d_name[0] != '.';
	closedir(dir);
	return count;
}

static int never_connects(void *arg, const char *address, int *fd) {
	(void)arg, (void)address, (void)fd;
	return 1;
}

/* True when the node's socket accepts a connection, and closes it. */
static bool is_vacant(void) {
	const char *name = dqlite_node_get_bind_address(node);
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	strcpy(address.sun_path + 1, name + 1);
	int fd = socket(AF_UNIX, SOCK_STREAM, 0);
	socklen_t length = offsetof(struct sockaddr_un, sun_path) + strlen(name);
	bool is_closed = !connect(fd, (struct sockaddr *)&address, length) && !read(fd, &address, 1);
	close(fd);
	return is_closed;
}

static void misuse(const char *dir) {
	dqlite_server *server;
	CHECK(dqlite_server_create(dir, &server) == DQLITE_ERROR);
	CHECK(dqlite_node_start(NULL) == DQLITE_MISUSE);
	dqlite_node_destroy(NULL);
	CHECK(dqlite_node_create(1, "a", "/no/such/directory", &node) == DQLITE_ERROR);
	CHECK(strstr(dqlite_node_errmsg(node), "/no/such/directory"));
	dqlite_node_destroy(node);
	CHECK(dqlite_node_create(1, NULL, dir, &node) == DQLITE_MISUSE);
	dqlite_node_destroy(node);

	uint64_t index = 1, term = 1;
	CHECK(dqlite_node_create(1, "1", dir, &node) == DQLITE_OK);
	CHECK(dqlite_node_stop(node) == DQLITE_MISUSE && dqlite_node_handover(node) == DQLITE_MISUSE);
	CHECK(dqlite_node_get_bind_address(node) == NULL);
	CHECK(dqlite_node_set_bind_address(node, "no address") == DQLITE_MISUSE);
	CHECK(dqlite_node_set_network_latency(node, 999999) == DQLITE_MISUSE);
	CHECK(dqlite_node_set_snapshot_params(node, 8, 7) == DQLITE_MISUSE);
	CHECK(dqlite_node_set_snapshot_params_v2(node, 8, 8, 2) == DQLITE_MISUSE);
	CHECK(dqlite_node_recover(node, NULL, 1) == DQLITE_MISUSE);
	dqlite_node_info_ext unknown_role = {sizeof unknown_role, 1, (uintptr_t)"a", 3};
	CHECK(dqlite_node_recover_ext(node, &unknown_role, 1) == DQLITE_MISUSE);
	CHECK(dqlite_node_describe_last_entry(node, &index, &term) == DQLITE_OK && index == 0 && term == 0);
	dqlite_node_destroy(node);
	CHECK(names_in(dir) == 0 && names_in("/proc/self/task") == 1);
}

static void start(dqlite_node_id id, const char *address, const char *dir) {
	CHECK(dqlite_node_create(id, address, dir, &node) == DQLITE_OK);
	CHECK(dqlite_node_set_bind_address(node, "@") == DQLITE_OK);
	CHECK(dqlite_node_set_connect_func(node, never_connects, NULL) == DQLITE_OK);
	CHECK(dqlite_node_set_network_latency_ms(node, 1) == DQLITE_OK);
	CHECK(dqlite_node_set_failure_domain(node, 7) == DQLITE_OK);
	CHECK(dqlite_node_set_busy_timeout(node, 0) == DQLITE_OK);
	CHECK(dqlite_node_enable_role_management(node) == DQLITE_OK);
	CHECK(dqlite_node_set_target_voters(node, 3) == DQLITE_OK);
	CHECK(dqlite_node_set_target_standbys(node, 0) == DQLITE_OK);
	CHECK(dqlite_node_set_snapshot_params(node, 8, 8) == DQLITE_OK);
	CHECK(dqlite_node_set_snapshot_compression(node, false) == DQLITE_OK);
	CHECK(dqlite_node_set_auto_recovery(node, false) == DQLITE_OK);
	CHECK(dqlite_node_set_block_size(node, 4096) == DQLITE_OK);
	CHECK(dqlite_node_set_pool_thread_count(node, 2) == DQLITE_OK);
	CHECK(dqlite_node_enable_disk_mode(node) == DQLITE_OK);
	CHECK(dqlite_node_start(node) == DQLITE_OK);
	CHECK(dqlite_node_start(node) == DQLITE_MISUSE);
	CHECK(dqlite_node_set_failure_domain(node, 8) == DQLITE_MISUSE);
}

int main(int count, char **arguments) {
	CHECK(count == 2);
	const char *dir = arguments[1];
	CHECK(dqlite_version_number() == DQLITE_VERSION_NUMBER && !strcmp(dqlite_version_string, "1.18.6"));
	CHECK(dqlite_generate_node_id("a") != dqlite_generate_node_id("a"));
	misuse(dir);

	start(1, "1", dir);
	dqlite_node *second;
	CHECK(dqlite_node_create(1, "@", dir, &second) == DQLITE_OK && dqlite_node_start(second) == DQLITE_ERROR);
	CHECK(strstr(dqlite_node_errmsg(second), "another node uses"));
	dqlite_node_destroy(second);
	CHECK(dqlite_node_handover(node) == DQLITE_OK && dqlite_node_stop(node) == DQLITE_OK);

	/* go-dqlite panics if the socket of a stopped node refuses it. The name stays usable. */
	CHECK(is_vacant() && is_vacant());
	CHECK(dqlite_node_start(node) == DQLITE_OK && dqlite_node_stop(node) == DQLITE_OK && is_vacant());

	/* As LXD does it, but with the largest id. */
	uint64_t index, term;
	dqlite_node_info alone = {UINT64_MAX, "elsewhere"};
	CHECK(dqlite_node_describe_last_entry(node, &index, &term) == DQLITE_OK);
	CHECK(dqlite_node_recover(node, &alone, 1) == DQLITE_OK);
	dqlite_node_destroy(node);
	start(alone.id, alone.address, dir);
	for (int number = 1; number <= SIGSYS; number++) {
		struct sigaction action;
		sigaction(number, NULL, &action);
		CHECK(action.sa_handler == SIG_DFL || action.sa_handler == SIG_IGN);
	}
	puts(dqlite_node_get_bind_address(node));
	fflush(stdout);
	while (getchar() != EOF) {}
	CHECK(dqlite_node_stop(node) == DQLITE_OK);
	uint64_t later_term;
	CHECK(dqlite_node_describe_last_entry(node, &index, &later_term) == DQLITE_OK && later_term > term);
	dqlite_node_destroy(node);
	return 0;
}
