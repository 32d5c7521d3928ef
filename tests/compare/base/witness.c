/*
 * The only program of the services in generated lives. It connects to the runner's socket, reports
 * its start and each signal, and answers one request per line. lives/witnesses.py is the other end.
 *
 *   write FILE     creates the file, if it may, with its own name as its content
 *   list DIR       answers with the directory's owner, and with NAME=OWNER for each file in it,
 *                  followed by :CONTENT if that is not the name
 *   read FILE      answers with the file's content
 *   self           answers with the host name, the addresses and the settings
 *   reach NAME     answers with the service that listens under this name, or with nothing
 *   exit STATUS    exits
 *
 * With the argument `check` it succeeds at once, and with `fail` it fails. With `ask`, it succeeds
 * if the runner says that the service is ready.
 */
#include <arpa/inet.h>
#include <ctype.h>
#include <dirent.h>
#include <fcntl.h>
#include <ifaddrs.h>
#include <pthread.h>
#include <resolv.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/time.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

enum { PEER_PORT = 7000, DNS_PORT = 53, DNS_HEADER_SIZE = 12, TIMEOUT_S = 3 };

static int runner;
static int listener;

/* musl's getenv and dprintf take no lock and allocate nothing, so a handler may call them. */
// NOLINTBEGIN(bugprone-signal-handler,cert-sig30-c)
static const char *variable(const char *name)
{
	const char *value = getenv(name);
	if (!value)
		return "-";
	return value;
}

/* All nodes of a lab share this clock, so the runner can order the events of different services. */
static void report_event(const char *what, int number)
{
	struct timespec now;
	clock_gettime(CLOCK_MONOTONIC, &now);
	dprintf(runner, "%s %d %lld.%09ld %s\n", what, number, (long long)now.tv_sec, now.tv_nsec,
		variable("SERVICE"));
}

// NOLINTEND(bugprone-signal-handler,cert-sig30-c)

static void on_signal(int number)
{
	report_event("signal", number);
	if (number != SIGHUP)
		_exit(0);
}

static void *greet_peers(void *unused)
{
	for (;;) {
		int peer = accept(listener, NULL, NULL);
		dprintf(peer, "%s", variable("SERVICE"));
		close(peer);
	}
	return unused;
}

static void listen_for_peers(void)
{
	struct sockaddr_in any = {.sin_family = AF_INET, .sin_port = htons(PEER_PORT)};
	int yes = 1;
	pthread_t thread;
	listener = socket(AF_INET, SOCK_STREAM, 0);
	setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof(yes));
	if (bind(listener, (struct sockaddr *)&any, sizeof(any)) == 0 && listen(listener, 16) == 0)
		pthread_create(&thread, NULL, greet_peers, NULL);
}

/* Sends the request, and returns the size of the reply, or -1. */
static ssize_t exchange(int type, struct sockaddr_in to, const void *request, size_t request_size,
			void *reply, size_t reply_size)
{
	struct timeval limit = {.tv_sec = TIMEOUT_S};
	ssize_t size = -1;
	int fd = socket(AF_INET, type, 0);
	setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof(limit));
	setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof(limit));
	if (connect(fd, (struct sockaddr *)&to, sizeof(to)) == 0 &&
	    send(fd, request, request_size, 0) >= 0)
		size = recv(fd, reply, reply_size, 0);
	close(fd);
	return size;
}

static struct sockaddr_in name_server(void)
{
	struct sockaddr_in server = {.sin_family = AF_INET, .sin_port = htons(DNS_PORT)};
	char line[256];
	char address[64] = "127.0.0.1";
	FILE *file = fopen("/etc/resolv.conf", "r");
	if (file) {
		while (fgets(line, sizeof(line), file))
			if (sscanf(line, "nameserver %63s", address) == 1)
				break;
		fclose(file);
	}
	inet_pton(AF_INET, address, &server.sin_addr);
	return server;
}

/* Asks only once: getaddrinfo would wait five seconds for each name that does not exist. */
static void answer_reach(const char *name)
{
	unsigned char query[280];
	unsigned char reply[512];
	int query_size = res_mkquery(QUERY, name, C_IN, T_A, NULL, 0, NULL, query, sizeof(query));
	ssize_t size = exchange(SOCK_DGRAM, name_server(), query, query_size, reply, sizeof(reply));
	if (size <= DNS_HEADER_SIZE || reply[7] == 0) /* byte 7 counts the answers */
		return;

	/* The reply ends with the address in its last answer. */
	struct sockaddr_in peer = {.sin_family = AF_INET, .sin_port = htons(PEER_PORT)};
	memcpy(&peer.sin_addr, reply + size - sizeof(peer.sin_addr), sizeof(peer.sin_addr));
	size = exchange(SOCK_STREAM, peer, "", 0, reply, sizeof(reply));
	if (size > 0)
		printf("%.*s", (int)size, (char *)reply);
}

/* Returns the start of the file's content as one word, which is valid until the next call. */
static const char *content_of(int dir, const char *path)
{
	static char text[256];
	int fd = openat(dir, path, O_RDONLY);
	ssize_t size = read(fd, text, sizeof(text) - 1);
	close(fd);
	if (size > 0 && text[size - 1] == '\n')
		size--;
	text[size > 0 ? size : 0] = '\0';
	for (char *c = text; *c; c++)
		if (!isgraph((unsigned char)*c))
			*c = '_';
	return text;
}

static void write_own_name(const char *path)
{
	int fd = open(path, O_WRONLY | O_CREAT, 0644);
	dprintf(fd, "%s", strrchr(path, '/') + 1);
	close(fd);
}

static void answer_list(const char *path)
{
	struct stat status;
	DIR *dir = opendir(path);
	if (!dir)
		return;
	fstat(dirfd(dir), &status);
	printf("%u:%u", status.st_uid, status.st_gid);
	for (struct dirent *entry; (entry = readdir(dir));) {
		if (fstatat(dirfd(dir), entry->d_name, &status, 0) != 0 || !S_ISREG(status.st_mode))
			continue;
		printf(" %s=%u", entry->d_name, status.st_uid);
		const char *content = content_of(dirfd(dir), entry->d_name);
		if (strcmp(content, entry->d_name) != 0)
			printf(":%s", content);
	}
	closedir(dir);
}

static void answer_self(char **arguments)
{
	char text[256] = "";
	struct ifaddrs *all = NULL;
	gethostname(text, sizeof(text) - 1);
	printf("%s;", text);

	getifaddrs(&all);
	for (struct ifaddrs *one = all; one; one = one->ifa_next)
		if (one->ifa_addr && one->ifa_addr->sa_family == AF_INET)
			printf("%s ", inet_ntoa(((struct sockaddr_in *)one->ifa_addr)->sin_addr));
	freeifaddrs(all);

	printf(";%s;%u:%u in %s, %s %s", variable("RELEASE"), getuid(), getgid(),
	       getcwd(text, sizeof(text)), variable("MODE"), variable("FROM_FILE"));
	for (; *arguments; arguments++)
		printf(" %s", *arguments);
	if (access("/run/secrets/key", R_OK) == 0)
		printf(", a secret");
	if (access("/settings", R_OK) == 0)
		printf(", a config");
}

static void answer_requests(char **arguments)
{
	char line[512];
	char request[16];
	char operand[256];
	FILE *requests = fdopen(runner, "r");
	while (fgets(line, sizeof(line), requests)) {
		if (sscanf(line, "%15s %255s", request, operand) < 1)
			continue;
		if (strcmp(request, "exit") == 0)
			_exit((int)strtol(operand, NULL, 10));
		printf("answer ");
		if (strcmp(request, "write") == 0)
			write_own_name(operand);
		else if (strcmp(request, "read") == 0)
			printf("%s", content_of(AT_FDCWD, operand));
		else if (strcmp(request, "list") == 0)
			answer_list(operand);
		else if (strcmp(request, "reach") == 0)
			answer_reach(operand);
		else
			answer_self(arguments);
		printf("\n");
		fflush(stdout);
	}
}

static int ask_whether_ready(void)
{
	char answer = 'n';
	report_event("check", 0);
	return read(runner, &answer, 1) == 1 && answer == 'y' ? 0 : 1;
}

int main(int argc, char **argv)
{
	static const int signals[] = {SIGHUP, SIGINT, SIGQUIT, SIGUSR1, SIGTERM};
	struct sockaddr_un address = {.sun_family = AF_UNIX, .sun_path = "/runner/socket"};
	const char *mode = argc > 1 ? argv[1] : "";
	if (strcmp(mode, "check") == 0)
		return 0;
	if (strcmp(mode, "fail") == 0)
		return 1;

	runner = socket(AF_UNIX, SOCK_STREAM, 0);
	if (connect(runner, (struct sockaddr *)&address, sizeof(address)) != 0) {
		perror(address.sun_path);
		return 1;
	}
	if (strcmp(mode, "ask") == 0)
		return ask_whether_ready();

	/* A service in another's network namespace leaves the port to that one. */
	if (!getenv("IS_SIDECAR"))
		listen_for_peers();
	signal(SIGPIPE, SIG_IGN);
	for (size_t i = 0; i < sizeof(signals) / sizeof(signals[0]); i++)
		signal(signals[i], on_signal);
	/* The runner tells a migration to exit with this status, once it has written its files. */
	const char *status = getenv("EXITS_WITH");
	report_event("start", status ? (int)strtol(status, NULL, 10) : -1);

	/* An answer is written in one piece, so that the report of a signal can't divide it. */
	static char buffer[1 << 16];
	dup2(runner, STDOUT_FILENO);
	setvbuf(stdout, buffer, _IOFBF, sizeof(buffer));
	answer_requests(argv + 1);
	return 0;
}
