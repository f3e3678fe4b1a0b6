/* A program with one member of a cluster on libdqlite. It runs until its input ends.
 *
 * Usage: host DIR ID PORT1 PORT2 PORT3
 *
 * The members' addresses are "member-1" to "member-3", and only this program knows their ports.
 * So a stored directory holds no port, and each run can choose free ones. */
#include <arpa/inet.h>
#include <dqlite.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { MEMBERS = 3 };

static int connect_to_member(void *ports, const char *address, int *fd) {
	int id;
	if (sscanf(address, "member-%d", &id) != 1 || id < 1 || id > MEMBERS) return DQLITE_ERROR;

	struct sockaddr_in member = {
	    .sin_family = AF_INET,
	    .sin_addr.s_addr = htonl(INADDR_LOOPBACK),
	    .sin_port = htons(atoi(((char **)ports)[id - 1])),
	};
	*fd = socket(AF_INET, SOCK_STREAM, 0);
	if (connect(*fd, (struct sockaddr *)&member, sizeof member) == 0) return DQLITE_OK;
	close(*fd);
	return DQLITE_ERROR;
}

int main(int count, char **arguments) {
	int id = count == 3 + MEMBERS ? atoi(arguments[2]) : 0;
	if (id < 1 || id > MEMBERS) {
		fputs("usage: host DIR ID PORT1 PORT2 PORT3\n", stderr);
		return 2;
	}
	char **ports = arguments + 3;
	char address[32], bind_address[32];
	snprintf(address, sizeof address, "member-%d", id);
	snprintf(bind_address, sizeof bind_address, "127.0.0.1:%s", ports[id - 1]);

	dqlite_node *node;
	if (dqlite_node_create(id, address, arguments[1], &node) ||
	    dqlite_node_set_bind_address(node, bind_address) ||
	    dqlite_node_set_connect_func(node, connect_to_member, ports) || dqlite_node_start(node)) {
		fprintf(stderr, "%s: %s\n", address, dqlite_node_errmsg(node));
		return 1;
	}

	while (getchar() != EOF) {}
	int status = dqlite_node_stop(node);
	dqlite_node_destroy(node);
	return status;
}
