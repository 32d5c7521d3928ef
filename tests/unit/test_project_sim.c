// links: agent_project
// wraps: renameat renameat2 unlinkat fsetxattr fchown rename
/*
 * Draws deploys from two checkouts, containers' writes, prunes and resets, and applies each to two
 * copies of a source. One copy stays on a node that never fails, and is restored together with that
 * node's record. The other is moved, renamed and restored by itself, and its agent is killed.
 *
 * 1. The two copies are always alike, and so is all that their nodes say about them.
 * 2. A deploy loses nothing that a container wrote.
 * 3. Once a container has written, a deploy removes nothing, and names what the project lacks.
 * 4. Until then, the copy equals the project, owners included.
 * 5. A reset keeps what it replaces, and happens once.
 *
 * Usage: test_project_sim [SEEDS [FIRST-SEED]]
 */
#include "agent/project/places.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/rand.h"
#include "base/str.h"
#include "proto/data/project_mount.h"
#include "proto/msg.h"
#include "runtime/project/pack.h"
#include "tests/lib/sanitizer.h"

#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <sys/xattr.h>

enum { STEPS = 40, NODES = 4, KILLED = 9, SKIPPED = 77 };
enum { HOME = 0 }; /* the node of the copy that stays */

static const char *const files[] = {"a", "b", "c", "d/a", "d/b", "d/e/a"};
static const uint8_t key[PROJECT_KEY_SIZE];

static struct {
	uint64_t seed;
	struct sw_rand rand;
	struct sw_buf steps;
	struct blobs *blobs;
	struct places *places[NODES];
	int away; /* the node of the copy that travels */
	Pb__ProjectMount project;
	char tree[SW_SHA256_HEX_SIZE];
	Pb__ProjectListing *sent;
	unsigned n_contents, n_resets;
	bool is_written, has_backup, backup_is_written;
	int calls_left; /* before the process dies; 0 for no limit */
} sim;

#define DIE_BEFORE(name, parameters, arguments)                  \
	__typeof__(name) __wrap_##name, __real_##name;           \
	int __wrap_##name parameters                             \
	{                                                        \
		if (sim.calls_left > 0 && --sim.calls_left == 0) \
			_exit(KILLED);                           \
		return __real_##name arguments;                  \
	}
DIE_BEFORE(rename, (const char *a, const char *b), (a, b))
DIE_BEFORE(renameat, (int a, const char *b, int c, const char *d), (a, b, c, d))
DIE_BEFORE(renameat2, (int a, const char *b, int c, const char *d, unsigned e), (a, b, c, d, e))
DIE_BEFORE(unlinkat, (int a, const char *b, int c), (a, b, c))
DIE_BEFORE(fchown, (int a, uid_t b, gid_t c), (a, b, c))
DIE_BEFORE(fsetxattr, (int a, const char *b, const void *c, size_t d, int e), (a, b, c, d, e))

static void require(bool holds, const char *what, const char *detail)
{
	if (holds)
		return;
	fprintf(stderr, "%sseed %llu: %s: %s\n", sw_buf_str(&sim.steps),
		(unsigned long long)sim.seed, what, detail);
	exit(1);
}

static unsigned draw(unsigned n)
{
	return (unsigned)sw_rand_below(&sim.rand, n);
}

__attribute__((format(printf, 1, 2))) static void sh(const char *format, ...)
{
	char script[512];
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(script, sizeof script, format, arguments);
	va_end(arguments);
	sw_buf_addf(&sim.steps, "%s\n", script);
	/* NOLINTNEXTLINE(cert-env33-c): the scripts are this file's own */
	require(system(script) == 0, "a command failed", script);
}

/* ---- looking ---- */

static Pb__ProjectListing *read_disk(int node, const char *name)
{
	sw_autofree char *root = sw_asprintf("n%d/s/files/%s", node, name);
	sw_auto(scan) struct scan s = {0};
	Pb__ProjectListing *l = listing_new();

	(void)!scan_run(&s, AT_FDCWD, root, NULL); /* before the first deploy, there is nothing */
	for (size_t i = 0; i < s.listing->n_entries; i++) {
		sw_autofree char *path = entry_path_join(root, s.listing->entries[i]->path);
		sw_automsg Pb__ProjectEntry *e = scan_entry(AT_FDCWD, path);

		listing_add(l, e, s.listing->entries[i]->path);
	}
	return l;
}

static void require_equal(const Pb__ProjectListing *a, const Pb__ProjectListing *b,
			  const char *what)
{
	for (size_t i = 0; i < a->n_entries; i++) {
		const Pb__ProjectEntry *other = listing_find(b, a->entries[i]->path);

		require(other != NULL && msg_equal(&other->base, &a->entries[i]->base), what,
			a->entries[i]->path);
	}
	require(a->n_entries == b->n_entries, what, "there are more entries");
}

/* The project's files have at most four digits, and a container's have more. */
static bool is_containers(const Pb__ProjectEntry *e)
{
	return e->size > 5;
}

/* ---- the nodes ---- */

static Pb__Mount the_mount(void)
{
	return (Pb__Mount){.source = PROJECTS_DIR "/s/files/p", .project = &sim.project};
}

static void start_agents(void)
{
	sim.blobs = blobs_new("blobs");
	for (int i = 0; i < NODES; i++) {
		sw_autofree char *dir = sw_asprintf("n%d", i);

		sim.places[i] = places_new(dir, sim.blobs);
	}
}

static void stop_agents(void)
{
	for (int i = 0; i < NODES; i++)
		places_free(sim.places[i]);
	blobs_free(sim.blobs);
}

static struct project_place start_task(int node)
{
	const Pb__Mount m = the_mount();
	struct project_place place = {.awaits_apply = true};
	struct sw_error err;

	for (enum project_step step = PROJECT_PREPARE; place.awaits_apply; step = PROJECT_APPLY) {
		free(place.notice);
		place = (struct project_place){0};
		require(places_prepare(sim.places[node], &(struct place_request){&m, step, key},
				       &place, &err) == 0,
			"a task can't start", err.msg);
		free(place.path);
	}
	return place;
}

static void kill_agent_in_start_task(void)
{
	int n_calls = 1 + (int)draw(12), status;
	pid_t pid;

	stop_agents(); /* only one process can have the blobs open */
	pid = fork();
	if (pid == 0) {
		start_agents();
		sim.calls_left = n_calls;
		start_task(sim.away);
		_exit(0);
	}
	require(waitpid(pid, &status, 0) == pid && WIFEXITED(status) &&
			(WEXITSTATUS(status) == 0 || WEXITSTATUS(status) == KILLED),
		"the agent failed", "");
	sw_buf_addf(&sim.steps, "# the agent is killed at call %d\n", n_calls);
	start_agents();
}

/* Asks both nodes, and returns their one answer. */
static Pb__ProjectSourceReply *act(Pb__ProjectSourceAction action)
{
	Pb__ProjectSourceRequest r = PB__PROJECT_SOURCE_REQUEST__INIT;
	Pb__ProjectSourceReply *home = msg_new(&pb__project_source_reply__descriptor);
	sw_automsg Pb__ProjectSourceReply *away = msg_new(&pb__project_source_reply__descriptor);
	struct sw_error err;

	r.source = the_mount().source;
	r.action = action;
	r.key = (ProtobufCBinaryData){sizeof key, (uint8_t *)key};
	r.reset_id = sim.project.reset_id;
	require((places_act(sim.places[HOME], &r, sim.tree, home, &err)
			 ?: places_act(sim.places[sim.away], &r, sim.tree, away, &err)) == 0,
		"a request failed", err.msg);
	msg_set_str(&home->kept, ""); /* each node counts for itself */
	msg_set_str(&away->kept, "");
	require(msg_equal(&home->base, &away->base), "the nodes answer differently", "");
	return home;
}

/* Returns whether the source was brought up to date. */
static bool start_tasks(void)
{
	struct project_place home = start_task(HOME), away;
	sw_autofree char *home_notice = home.notice, *away_notice = NULL;

	if (draw(3) == 0)
		kill_agent_in_start_task();
	away = start_task(sim.away);
	away_notice = away.notice;
	require(sw_streq(home_notice ?: "", away_notice ?: ""), "the notices differ",
		away_notice ?: home_notice ?: "");
	require(home.is_unchanged == !sim.is_written && away.is_unchanged == !sim.is_written,
		"a copy is wrongly taken for", sim.is_written ? "unchanged" : "changed");
	require(home_notice == NULL || sim.is_written, "a conflict without a write",
		home_notice ?: "");
	return home_notice == NULL;
}

/* ---- the steps ---- */

static void send_checkout(void)
{
	sw_autofree char *path = sw_asprintf("checkout%u", draw(2));
	sw_auto(pack) struct pack p = {.path = path, .scan.name = path};
	struct sw_error err;
	int rc = scan_run(&p.scan, AT_FDCWD, path, &err) ?: pack_build(&p, &err);

	sw_buf_addf(&sim.steps, "# %s is sent\n", path);
	for (int round = 0; rc == 0 && round < 2; round++) {
		sw_auto(sw_buf) struct sw_buf missing = SW_BUF_INIT(1 << 20);

		rc = blobs_find_missing(sim.blobs, p.tree, &missing, &err);
		for (size_t i = 0; rc == 0 && i < missing.len; i += BLOB_ID_SIZE) {
			ProtobufCBinaryData blob = {0};

			rc = pack_get_blob(&p, (uint8_t *)missing.data + i, &blob, &err)
				     ?: blobs_put(sim.blobs, &blob, 1, &err);
			free(blob.data);
		}
	}
	require(rc == 0, "can't send", err.msg);
	memcpy(sim.tree, p.tree, sizeof sim.tree);
	msg_free((ProtobufCMessage *)sim.sent);
	sim.sent = msg_clone(&p.scan.listing->base);
}

static void update_and_check(bool prune)
{
	sw_automsg Pb__ProjectListing *before = read_disk(HOME, "p"), *after = NULL;
	sw_automsg Pb__ProjectSourceReply *said =
		act(prune ? PB__PROJECT_SOURCE_ACTION__SOURCE_PRUNE
			  : PB__PROJECT_SOURCE_ACTION__SOURCE_LOOK);
	bool is_up_to_date = start_tasks();

	after = read_disk(HOME, "p");
	if (!sim.is_written)
		require_equal(sim.sent, after, "an unchanged copy differs from the project");
	for (size_t i = 0; i < before->n_entries; i++) {
		const Pb__ProjectEntry *old = before->entries[i],
				       *new = listing_find(after, old->path);
		const Pb__ProjectEntry *sent = listing_find(sim.sent, old->path);
		bool is_named = false;

		require(!is_containers(old) || entry_same_content(old, new), "a write is lost",
			old->path);
		require(!sim.is_written || prune || new != NULL, "a deploy removed", old->path);
		if (is_containers(old) || S_ISDIR(old->mode))
			continue;
		for (size_t k = 0; k < said->n_leftovers; k++)
			is_named |= sw_streq(said->leftovers[k], old->path);
		require(is_named == (sent == NULL), "wrongly named, or not named", old->path);
		require(!is_named || said->is_written == sim.is_written, "the plan is wrong about",
			old->path);
		require(!is_named || !prune || new == NULL, "a prune left", old->path);
		require(sent == NULL || !is_up_to_date || msg_equal(&sent->base, &new->base),
			"the project's change has not arrived", old->path);
	}
}

static void deploy(void)
{
	bool prune = draw(6) == 0;

	send_checkout();
	sw_buf_add_str(&sim.steps, prune ? "# with --prune-files\n" : "");
	update_and_check(prune);
}

static void edit_checkout(void)
{
	static const char *const edits[] = {"echo $n >$f",
					    "echo $n >$f",
					    "rm -f $f",
					    "rm -rf d/e",
					    "[ ! -e $f ] || chown $n:$n $f",
					    "chown $n d",
					    "[ ! -e $f ] || chmod 600 $f"};
	unsigned checkout = draw(2), file = draw(SW_COUNT(files));

	sh("cd checkout%u && mkdir -p d/e && n=%u f=%s && { %s; }", checkout, ++sim.n_contents,
	   files[file], edits[draw(SW_COUNT(edits))]);
}

static void write_in_container(void)
{
	static const char *const writes[] = {"echo $n >$f", "echo $n >new && mv new $f", "rm $f"};
	const char *file = files[draw(SW_COUNT(files))], *script = writes[draw(SW_COUNT(writes))];
	sw_autofree char *path = sw_asprintf("n%d/s/files/p/%s", HOME, file),
			 *dir = entry_path_parent(path);
	const Pb__Mount m = the_mount();

	if (!sw_path_exists(*script == 'r' ? path : dir))
		return;
	sh("for node in n%d n%d; do (cd $node/s/files/p && n=written-%u f=%s && %s) || exit; done",
	   HOME, sim.away, ++sim.n_contents, file, script);
	sim.is_written = true;
	require(!places_is_unchanged(sim.places[HOME], &m) &&
			!places_is_unchanged(sim.places[sim.away], &m),
		"a write goes unnoticed", file);
}

/* The nodes that the copy has left keep their records, which go stale. */
static void arrive(const char *from)
{
	int to = 1 + (int)draw(NODES - 1);

	sh("cp -a %s renamed && rm -rf n%d/s/files/p && mkdir -p n%d/s/files && mv renamed "
	   "n%d/s/files/p",
	   from, sim.away, to, to);
	sim.away = to;
	update_and_check(/* prune */ false);
}

static void move(void)
{
	sw_autofree char *from = sw_asprintf("n%d/s/files/p", sim.away);

	arrive(from);
}

static void back_up(void)
{
	sh("rm -rf home away && mkdir home && cp -a n%d/s/placed n%d/s/files/p home && cp -a "
	   "n%d/s/files/p away",
	   HOME, HOME, sim.away);
	sim.has_backup = true;
	sim.backup_is_written = sim.is_written;
}

static void restore(void)
{
	if (!sim.has_backup)
		return;
	sh("rm -r n%d/s/files/p && cp -a home/p n%d/s/files && cp home/placed n%d/s", HOME, HOME,
	   HOME);
	sim.is_written = sim.backup_is_written;
	arrive("away");
}

static void reset(void)
{
	sw_automsg Pb__ProjectListing *before = read_disk(HOME, "p"), *after = NULL;
	sw_automsg Pb__ProjectSourceReply *said = NULL;

	sh("rm -rf n?/s/files/p.kept-*");
	send_checkout();
	sim.project.reset_id = ++sim.n_resets;
	said = act(PB__PROJECT_SOURCE_ACTION__SOURCE_RESET);
	sim.is_written = false;
	start_tasks();
	after = read_disk(HOME, "p");
	require_equal(sim.sent, after, "a reset copy differs from the project");
	for (int i = 0; said->has_files && i < 2; i++) {
		int node = i == 0 ? HOME : sim.away;
		sw_automsg Pb__ProjectListing *kept = read_disk(node, "p.kept-19700101-000000");

		require_equal(before, kept, "a reset has not kept");
	}
}

static void run_seed(uint64_t seed)
{
	static void (*const steps[])(void) = {deploy,
					      deploy,
					      deploy,
					      deploy,
					      edit_checkout,
					      edit_checkout,
					      edit_checkout,
					      edit_checkout,
					      write_in_container,
					      write_in_container,
					      move,
					      move,
					      back_up,
					      restore,
					      reset};

	sim = (__typeof__(sim)){.seed = seed, .steps = SW_BUF_INIT(1 << 20), .away = 1};
	sim.project = (Pb__ProjectMount){.tree = sim.tree, .host_path = "", .shared = true};
	sw_rand_init(&sim.rand, seed);
	sh("rm -rf ./* && mkdir -p checkout0/d checkout1 && echo 0 | tee checkout0/a checkout0/b "
	   "checkout1/a >checkout0/d/a");
	start_agents();
	deploy();
	for (int i = 0; i < STEPS; i++) {
		sw_automsg Pb__ProjectListing *home = NULL, *away = NULL;

		steps[draw(SW_COUNT(steps))]();
		home = read_disk(HOME, "p");
		away = read_disk(sim.away, "p");
		require_equal(home, away, "the copy that travels differs");
	}
	stop_agents();
	msg_free(&sim.sent->base);
	sw_buf_fini(&sim.steps);
}

int main(int argc, char **argv)
{
	uint64_t n_seeds = HAS_ADDRESS_SANITIZER ? 3 : 10, first = 1;
	char dir[64];

	if ((argc > 1 && !sw_parse_u64(argv[1], UINT32_MAX, &n_seeds)) ||
	    (argc > 2 && !sw_parse_u64(argv[2], UINT32_MAX, &first))) {
		fputs("usage: test_project_sim [SEEDS [FIRST-SEED]]\n", stderr);
		return 2;
	}
	if (geteuid() != 0) /* only root can write marks and change owners */
		return SKIPPED;
	snprintf(dir, sizeof dir, "%s/project-sim-XXXXXX",
		 access("/dev/shm", W_OK) == 0 ? "/dev/shm" : "/tmp");
	if (mkdtemp(dir) == NULL || chdir(dir) != 0) {
		perror(dir);
		return 1;
	}
	for (uint64_t seed = first; seed < first + n_seeds; seed++)
		run_seed(seed);
	printf("%llu seeds passed\n", (unsigned long long)n_seeds);
	return chdir("/") != 0 || sw_remove_tree(dir, NULL) != 0;
}
