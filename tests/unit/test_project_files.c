// links: agent_project
// wraps: renameat2 recall_place
/* Sends a directory through a node's blob store, and mounts it, while "containers" write to it. */
#include "agent/project/places.h"
#include "agent/project/recall.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/rand.h"
#include "base/str.h"
#include "proto/data/project_mount.h"
#include "proto/msg.h"
#include "runtime/project/pack.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>

static struct {
	char dir[64];
	struct blobs *blobs;
	struct places *places;
	Pb__Mount mount;
	Pb__ProjectMount project;
	char tree[SW_SHA256_HEX_SIZE];
	struct project_place place;
	struct sw_error err;
	int renames_left; /* before one fails; 0 for no limit */
	int n_recalls;    /* each reads the marks of a whole source */
	bool is_in_use, is_on_another_disk;
} f;
static const uint8_t key[PROJECT_KEY_SIZE];

__typeof__(renameat2) __wrap_renameat2, __real_renameat2;
int __wrap_renameat2(int from_fd, const char *from, int to_fd, const char *to, unsigned flags)
{
	errno = f.is_on_another_disk ? EXDEV : EIO;
	if (f.is_on_another_disk ? from_fd == AT_FDCWD : flags == 0 && --f.renames_left == 0)
		return -1;
	return __real_renameat2(from_fd, from, to_fd, to, flags);
}

__typeof__(recall_place) __wrap_recall_place, __real_recall_place;
bool __wrap_recall_place(struct workdir *w, const char *place, const Pb__ProjectListing *sent,
			 const char *tree)
{
	f.n_recalls++;
	return __real_recall_place(w, place, sent, tree);
}

/* The project's source is "p", and $M is where the node has it. */
static void sh(const char *script)
{
	setenv("M", f.place.path ?: "unmounted", 1);
	if (system(script) != 0) /* NOLINT(cert-env33-c): the scripts are this file's own */
		fail_msg("%s", script);
}

static int set_up(void **state)
{
	(void)state;
	memset(&f, 0, sizeof f);
	snprintf(f.dir, sizeof f.dir, "%s/project-XXXXXX",
		 access("/dev/shm", W_OK) == 0 ? "/dev/shm" : "/tmp");
	assert_int_equal(chdir(mkdtemp(f.dir) ?: ""), 0);
	f.blobs = blobs_new("node");
	f.places = places_new("node", f.blobs);
	f.project = (Pb__ProjectMount){.tree = f.tree, .host_path = "own", .shared = true};
	f.mount = (Pb__Mount){.source = PROJECTS_DIR "/s/files/p", .project = &f.project};
	return 0;
}

static int tear_down(void **state)
{
	(void)state;
	free(f.place.path);
	free(f.place.notice);
	places_free(f.places);
	blobs_free(f.blobs);
	return chdir("/") ?: sw_remove_tree(f.dir, NULL);
}

/* Returns the number of blobs that the node lacked. */
static size_t send_project(void)
{
	sw_auto(pack) struct pack p = {.path = "p", .scan.name = "./p"};
	size_t n = 0;

	assert_int_equal(scan_run(&p.scan, AT_FDCWD, "p", &f.err) ?: pack_build(&p, &f.err), 0);
	memcpy(f.tree, p.tree, sizeof f.tree);
	for (int round = 0; round < 3; round++) {
		sw_auto(sw_buf) struct sw_buf missing = SW_BUF_INIT(1 << 20);

		assert_int_equal(blobs_find_missing(f.blobs, f.tree, &missing, &f.err), 0);
		for (size_t i = 0; i < missing.len; i += BLOB_ID_SIZE, n++) {
			ProtobufCBinaryData blob = {0};

			assert_int_equal(
				pack_get_blob(&p, (uint8_t *)missing.data + i, &blob, &f.err)
					?: blobs_put(f.blobs, &blob, 1, &f.err),
				0);
			free(blob.data);
		}
	}
	assert_true(blobs_has_tree(f.blobs, f.tree));
	return n;
}

static int run_step(enum project_step step)
{
	free(f.place.path);
	free(f.place.notice);
	f.place = (struct project_place){0};
	return places_prepare(f.places,
			      &(struct place_request){&f.mount, step,
						      step != PROJECT_LOOK ? key : NULL,
						      f.is_in_use},
			      &f.place, &f.err);
}

static void deploy(const char *edit)
{
	sh(edit);
	send_project();
	if (run_step(PROJECT_APPLY) != 0)
		fail_msg("%s: %s", edit, f.err.msg);
}

#define LIST(dir) "\"$(cd " dir " && find . -printf '%p %M %U %l\\n' | sort)\""
#define SAME      "diff -r --no-dereference p $M && [ " LIST("p") " = " LIST("$M") " ]"

static void content_modes_and_links_arrive_and_only_changes_are_sent(void **state)
{
	(void)state;
	f.project.shared = false;
	deploy("mkdir -p p/d/empty && echo top-secret >p/key && chmod 600 p/key && : >'p/a b' && "
	       "seq 100000 >p/d/big && "
	       "echo x >p/d.sh && chmod 755 p/d.sh && ln -s ../outside p/out && echo private "
	       ">outside && "
	       "touch \"$(printf 'p/\\377\\n-')\"");
	sh(SAME
	   " && ! grep -q top-secret node/.blobs.db && ! grep -rq private node && ln -s $M first");
	assert_int_equal(send_project(), 0);
	sh("echo more >>p/d/big");
	assert_int_equal(send_project(), 3); /* the index, the listing and the last piece */
	deploy(":");
	sh(SAME " && ! grep -q more first/d/big");
	places_remove_versions(f.places, (char *[]){f.tree, NULL}, INT64_MAX);
	sh(SAME " && [ ! -e first ]");
}

static void a_directory_on_another_disk_is_updated_too(void **state)
{
	(void)state;
	f.is_on_another_disk = true;
	deploy("mkdir -p p/d && chmod 750 p/d && seq 100000 >p/d/big && : >p/empty && ln -s a "
	       "p/link");
	sh(SAME);
	deploy("echo 2 >p/d/big && chmod 600 p/d/big && ln -sfn b p/link && rm p/empty");
	sh(SAME);
}

static void a_file_that_changes_while_it_is_sent_is_refused(void **state)
{
	sw_auto(pack) struct pack p = {.path = "p", .scan.name = "./p"};
	sw_automsg Pb__ProjectIndex *index = NULL;
	ProtobufCBinaryData blob;

	(void)state;
	sh("mkdir p && echo 1 >p/a");
	assert_int_equal(scan_run(&p.scan, AT_FDCWD, "p", &f.err) ?: pack_build(&p, &f.err), 0);
	index = blob_parse_index(p.index.data, p.index.len);
	sh("echo 2 >p/a");
	assert_int_equal(pack_get_blob(&p, index->content.data, &blob, &f.err), SW_ECONFLICT);
	assert_non_null(strstr(f.err.msg, "./p/a changed while"));
}

static void what_a_container_wrote_is_never_lost(void **state)
{
	static const struct {
		const char *container, *project;
		bool holds;
		const char *result; /* NULL if the directory must be left alone */
	} rows[] = {
		{":", "rm -r p/d p/a && echo 2 >p/d && mkdir p/a && echo 2 >p/a/x", false, SAME},
		{":", "chmod 700 p/a p/d && ln -sfn b p/link", false, SAME},
		{"mkdir $M/mount", "echo 2 >p/mount", false, SAME},
		{"chmod 600 $M/a", "echo 2 >p/a", false,
		 "grep -q 2 $M/a && [ $(stat -c %a $M/a) = 600 ]"},
		{"echo c >$M/a", "echo 2 >p/d/b", true, "grep -q c $M/a && grep -q 2 $M/d/b"},
		{"echo c >$M/d/new", "rm -r p/d", true, "grep -q c $M/d/new && grep -q 1 $M/d/b"},
		{"rm $M/a", ":", true, "[ ! -e $M/a ]"},
		{"echo 2 >$M/a", "echo 2 >p/a", true, SAME},
		{"echo c >$M/a", "echo 2 >p/a", true, NULL},
		{"echo c >$M/a", "rm p/a", true, "grep -q c $M/a && grep -q 2 $M/other"},
		{"echo c >$M/a", "rm -r p/d && echo 2 >p/d", true, NULL},
		{"rm $M/a", "echo 2 >p/a", true, NULL},
		{"touch $M/new", "echo 2 >p/new", true, NULL},
		{"echo c >$M/d/new", "rm -r p/d && echo 2 >p/d", true, NULL},
		{"rm -r $M/d && mkdir host && ln -s $PWD/host $M/d", "echo 2 >p/d/new", true, NULL},
	};

	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		print_message("%s; %s\n", rows[i].container, rows[i].project);
		deploy("mkdir -p p/d && echo 1 | tee p/a >p/d/b && ln -s a p/link");
		assert_true(f.place.is_unchanged);
		sh(rows[i].container);
		assert_int_equal(places_is_unchanged(f.places, &f.mount), !rows[i].holds);
		sh("cp -a $M before && echo 2 >p/other");
		deploy(rows[i].project);
		assert_int_equal(f.place.notice != NULL, rows[i].result == NULL);
		sh(rows[i].result ?: "diff -r --no-dereference before $M && [ ! -e host/new ]");
		tear_down(state);
		set_up(state);
	}
}

static void a_fresh_checkout_removes_nothing_once_a_container_has_written(void **state)
{
	(void)state;
	deploy("mkdir p && touch p/.gitkeep && echo 1 | tee p/one p/two >p/draft");
	deploy("rm p/draft");
	sh(SAME " && echo 3 >$M/three && rm $M/two");
	for (int round = 0; round < 2; round++) {
		deploy("mv p full && mkdir p && touch p/.gitkeep");
		sh("[ \"$(ls $M | xargs)\" = 'one three' ]");
		deploy("rm -r p && mv full p");
		sh("[ \"$(ls $M | xargs)\" = 'one three' ]");
		assert_null(f.place.notice);
	}
}

static void need_root(void)
{
	if (geteuid() != 0) /* nobody else can write marks or change owners */
		skip();
}

/* Takes the directory to a node that has never seen it, and starts a task there. */
static void move_to_new_node(void)
{
	sh("cp -a $M moved && rm -r node/s && mkdir -p node/s/files && mv moved $M");
	deploy(":");
	assert_null(f.place.notice);
}

static void owners_follow_the_project_unless_a_container_has_set_them(void **state)
{
	(void)state;
	need_root();
	deploy("mkdir -p p/d && echo 1 | tee p/a p/b p/c >p/gone && ln -s a p/link");
	deploy("chown -hR 472:473 p && chmod 750 p");
	sh(SAME " && [ $(stat -c %g $M/a) = 473 ]");
	sh("chown 70 $M/a && echo mine >$M/b && rm $M/gone && rmdir $M/d");
	deploy("echo 2 >p/c && chown -hR 5 p");
	assert_null(f.place.notice);
	sh("cd $M && [ \"$(stat -c %n:%u * | xargs)\" = 'a:70 b:5 c:5 link:5' ] && grep -q mine b");
}

#define MODES(paths, modes) "cd $M && [ \"$(stat -c %a " paths " | xargs)\" = '" modes "' ]"
#define CHECKOUT(mask)      "chmod -R a+rwX p && chmod -R " mask " p"

static void a_checkouts_modes_do_not_reach_data(void **state)
{
	static const struct {
		const char *container, *project, *result;
	} rows[] = {
		{":", CHECKOUT("go-w"), SAME},
		{"chmod 700 $M", CHECKOUT("o-w"), MODES(". d a", "700 775 664")},
		{"chmod 600 $M/a", CHECKOUT("o-w"), MODES(". d a", "775 775 600")},
		{"touch $M/new", CHECKOUT("go-w"), MODES(". d a d/b", "777 777 666 666")},
		{"touch $M/d/new", CHECKOUT("go="), MODES(". d a d/b", "777 777 666 666")},
		{"rm $M/d/b", "chmod 644 p/a", MODES("a", "666")},
		{"echo c >$M/a", "chmod 600 p/a", MODES("a", "666")},
		{"touch $M/new", "echo 2 >p/a && " CHECKOUT("go-w"),
		 "grep -q 2 $M/a && " MODES("a", "666")},
		/* These changes are meant. */
		{"touch $M/new", "chmod 600 p/a", MODES("a", "600")},
		{"touch $M/new", "chmod +x p/a && " CHECKOUT("go-w"), MODES("a d/b", "777 666")},
		{"touch $M/new", "mkdir -m 750 p/e", MODES("e", "750")},
	};

	need_root();
	for (size_t i = 0; i < 2 * SW_COUNT(rows); i++) {
		size_t k = i / 2;

		print_message("%s; %s\n", rows[k].container, rows[k].project);
		deploy("umask 0 && mkdir -p p/d && echo 1 | tee p/a >p/d/b");
		sh(rows[k].container);
		if (i % 2 == 1)
			move_to_new_node();
		deploy(rows[k].project);
		assert_null(f.place.notice);
		sh(rows[k].result);
		tear_down(state);
		set_up(state);
	}
}

static void data_keeps_its_mode_through_later_deploys_and_rollbacks(void **state)
{
	(void)state;
	deploy("mkdir -m 755 p");
	sh("chmod 700 $M && echo 16 >$M/PG_VERSION");
	/* Once the project has had the directory's own mode, only the write tells that it is data. */
	for (const char *const *mode = (const char *[]){"775", "755", "700", "775", NULL};
	     *mode != NULL; mode++) {
		setenv("MODE", *mode, 1);
		deploy("chmod $MODE p");
		sh(MODES(".", "700"));
	}
}

static void a_folder_that_the_project_gains_leaves_the_mode_of_data_alone(void **state)
{
	(void)state;
	need_root();
	deploy("mkdir p && echo 1 >p/a");
	sh("mkdir -m 755 $M/data $M/mount && echo c >$M/data/rows");
	deploy("mkdir -m 700 p/data p/mount");
	sh(MODES("data mount", "755 700"));
}

static void deleted_and_renamed_directories_stay_so_after_a_move(void **state)
{
	(void)state;
	need_root();
	deploy("mkdir -p p/install p/old && echo 1 | tee p/page p/old/a >p/install/index");
	sh("rm -r $M/install && mv $M/old $M/new");
	move_to_new_node();
	deploy("echo 2 >p/page");
	assert_null(f.place.notice);
	sh("[ \"$(ls $M | xargs)\" = 'new page' ] && grep -q 2 $M/page");
}

static void a_directory_with_more_files_than_a_mark_holds_travels_too(void **state)
{
	(void)state;
	need_root();
	deploy("mkdir p && for i in $(seq 100 399); do echo 1 >p/$i; done");
	sh("rm $M/399 && echo mine >$M/398");
	move_to_new_node();
	sh("[ ! -e $M/399 ] && cp -a $M backup");
	deploy("echo 2 | tee p/397 >p/400");
	assert_null(f.place.notice);
	sh("[ ! -e $M/399 ] && grep -q 2 $M/397 && rm -r $M && mv backup $M && cp p/399 $M");
	deploy("cp $M/398 p");
	assert_null(f.place.notice);
	sh(SAME);
}

static void what_release_0_2_placed_can_be_updated_and_moved(void **state)
{
	/* That release's ProjectPlaced for files/p with the files a and b, each with the text "1\n". */
	static const char placed[] =
		"0a790a0d0a0766696c65732f7010ed83010a330a0966696c65732f702f6110a48302280232204355"
		"a46b19d348dc2f57c046f8ef63d4538ebb936000f3c9ee954a27460dd8650a330a0966696c65732f"
		"702f6210a48302280232204355a46b19d348dc2f57c046f8ef63d4538ebb936000f3c9ee954a2746"
		"0dd865";
	uint8_t bytes[sizeof placed / 2];

	(void)state;
	need_root();
	sh("umask 022 && mkdir -p p node/s/files && echo 1 | tee p/a >p/b && cp -a p node/s/files");
	assert_true(sw_unhex(placed, sizeof bytes, bytes));
	assert_int_equal(sw_write_file("node/s/placed", bytes, sizeof bytes, 0600, &f.err), 0);
	send_project();
	assert_int_equal(run_step(PROJECT_LOOK), 0); /* the new agent takes the task over */
	assert_true(f.place.is_unchanged);
	sh("rm $M/b");
	move_to_new_node();
	deploy("echo 2 >p/a");
	assert_null(f.place.notice);
	sh("grep -q 2 $M/a && [ ! -e $M/b ]");
	deploy("chmod -R g+w p");
	sh(MODES(". a", "755 644"));
}

static void a_source_inside_another_shares_its_record(void **state)
{
	char outer[sizeof f.tree], inner[sizeof f.tree];

	(void)state;
	need_root();
	for (int round = 0; round < 4; round++) {
		sh("mkdir -p p/d && date +%N | tee p/a >p/d/b");
		send_project();
		memcpy(outer, f.tree, sizeof outer);
		sh("mv p whole && cp -a whole/d p");
		send_project();
		memcpy(inner, f.tree, sizeof inner);
		sh("rm -r p && mv whole p");
		for (int i = 0; i < 3; i++) {
			bool is_inner = (round + i) % 2 == 0;

			memcpy(f.tree, is_inner ? inner : outer, sizeof f.tree);
			f.mount.source =
				is_inner ? PROJECTS_DIR "/s/files/p/d" : PROJECTS_DIR "/s/files/p";
			assert_int_equal(run_step(PROJECT_APPLY), 0);
			assert_null(f.place.notice);
			assert_true(f.place.is_unchanged);
		}
		sh("diff -r p node/s/files/p && rm node/s/placed");
	}
}

/* Returns the number of placed files that "p" lacks now. */
static uint32_t count_leftovers(void)
{
	Pb__ProjectSourceRequest request = PB__PROJECT_SOURCE_REQUEST__INIT;
	sw_automsg Pb__ProjectSourceReply *reply = msg_new(&pb__project_source_reply__descriptor);
	sw_auto(scan) struct scan scan = {0};

	assert_int_equal(scan_run(&scan, AT_FDCWD, "p", &f.err), 0);
	request.source = f.mount.source;
	request.action = PB__PROJECT_SOURCE_ACTION__SOURCE_LOOK;
	request.paths = listing_hash_paths(scan.listing);
	f.n_recalls = 0;
	assert_int_equal(places_act(f.places, &request, "", reply, &f.err), 0);
	free(request.paths.data);
	assert_true(reply->is_seeded);
	assert_true(reply->has_files);
	return reply->n_leftover_files;
}

static void marks_are_read_only_if_a_copy_has_names_that_the_project_lacks(void **state)
{
	(void)state;
	need_root();
	deploy("mkdir -p p/d/e && touch p/a p/d/e/deep && ln -s d p/link");
	sh("echo mine >$M/a");
	assert_int_equal(count_leftovers(), 0);
	assert_int_equal(f.n_recalls, 0);
	sh("rm p/d/e/deep");
	assert_int_equal(count_leftovers(), 1);
	sh("rm -r p/d && touch p/d"); /* the name stays, but what was below it does not */
	assert_int_equal(count_leftovers(), 1);
	sh("rm p/link");
	assert_int_equal(count_leftovers(), 2);
	sh("rm -r $M/d $M/link && touch $M/own");
	assert_int_equal(count_leftovers(), 0);
	assert_int_equal(f.n_recalls, 1);
}

static void announce_reset(uint64_t id, const char *expected_kept)
{
	Pb__ProjectSourceRequest request = PB__PROJECT_SOURCE_REQUEST__INIT;
	sw_automsg Pb__ProjectSourceReply *reply = msg_new(&pb__project_source_reply__descriptor);

	request.source = f.mount.source;
	request.action = PB__PROJECT_SOURCE_ACTION__SOURCE_RESET;
	request.reset_id = id;
	assert_int_equal(places_act(f.places, &request, "", reply, &f.err), 0);
	assert_string_equal(reply->kept, expected_kept);
	request.source = PROJECTS_DIR "/s/files/../../t";
	assert_int_equal(places_act(f.places, &request, "", reply, &f.err), SW_EINVAL);
	assert_non_null(strstr(f.err.msg, "is not a project's path"));
}

static void offer_folder(uint32_t mode)
{
	Pb__ProjectSourceRequest request = PB__PROJECT_SOURCE_REQUEST__INIT;
	sw_automsg Pb__ProjectSourceReply *reply = msg_new(&pb__project_source_reply__descriptor);
	Pb__ProjectEntry folder = PB__PROJECT_ENTRY__INIT;

	folder.mode = S_IFDIR | mode;
	request.source = f.mount.source;
	request.action = PB__PROJECT_SOURCE_ACTION__SOURCE_OWN;
	request.folder = &folder;
	assert_int_equal(places_act(f.places, &request, "", reply, &f.err), 0);
}

static void an_empty_folders_mode_applies_only_until_the_first_write(void **state)
{
	(void)state;
	need_root();
	f.place.path = sw_strdup("node/s/files/p");
	sh("umask 022 && mkdir -p $M");
	offer_folder(0770);
	offer_folder(0777);
	sh(MODES(".", "777"));
	sh("mkdir $M/queue && touch -d '1 second' $M"); /* the file system's clock is coarse */
	offer_folder(0750);
	sh(MODES(".", "777"));
}

static void a_reset_waits_for_its_task_and_spares_data_that_is_put_back(void **state)
{
	(void)state;
	need_root();
	deploy("mkdir p && echo 1 >p/a");
	sh("echo mine >$M/a");
	announce_reset(7, PROJECTS_DIR "/s/files/p.kept-19700101-000000");
	deploy("cp -a $M backup"); /* a task of the old deploy */
	f.project.reset_id = 7;
	assert_int_equal(run_step(PROJECT_PREPARE), 0);
	assert_true(f.place.awaits_apply);
	deploy("grep -q mine $M/a");
	sh(SAME " && grep -q mine $M.kept-19700101-000000/a");
	deploy("rm -r $M && mv $M.kept-19700101-000000 $M");
	deploy("grep -q mine $M/a && rm -r $M && mv backup $M");
	sh("grep -q mine $M/a && [ ! -e $M.kept-19700101-000000 ]");
}

static void a_file_can_be_reset_too(void **state)
{
	(void)state;
	need_root();
	f.project.is_file = true;
	deploy("echo 1 >p");
	deploy("echo mine >$M && echo 2 >p && touch $M.kept-19700101-000000");
	assert_non_null(strstr(f.place.notice ?: "", "deploy with \"--reset ./p\""));
	announce_reset(f.project.reset_id = 7, PROJECTS_DIR "/s/files/p.kept-19700101-000000-2");
	deploy(":");
	sh("cmp p $M && grep -q mine $M.kept-19700101-000000-2");
}

static void random_edits_and_interrupted_updates_end_in_the_projects_content(void **state)
{
	static const char *const edits[] = {"echo $n >p/$a", "mkdir p/$a && echo $n >p/$a/$b",
					    "ln -s $b p/$a", ":"};
	struct sw_rand rand;

	(void)state;
	sw_rand_init(&rand, 1);
	deploy("mkdir p && echo | tee p/0 >p/z");
	for (int i = 0; i < 40; i++) {
		uint64_t r = sw_rand_u64(&rand);
		sw_autofree char *edit = sw_asprintf(
			"n=%d a=%c b=%c; echo $n | tee p/0 >p/z; rm -rf p/$a; %s", i,
			'a' + (int)(r % 3), 'a' + (int)(r >> 8 & 1), edits[r >> 16 & 3]);

		sh(edit);
		send_project();
		f.renames_left = (int)((r >> 24) % 3);
		if (f.renames_left > 0) {
			assert_int_not_equal(run_step(PROJECT_APPLY), 0);
			continue;
		}
		assert_int_equal(run_step(PROJECT_APPLY), 0);
		assert_true(f.place.is_unchanged);
		sh(SAME);
	}
}

static void a_mounted_file_is_replaced_only_in_its_turn_and_keeps_late_writes(void **state)
{
	(void)state;
	f.project.is_file = f.is_in_use = true;
	deploy("echo 1 >p");
	sh("echo 2 >p && ln $M mounted");
	send_project();
	assert_int_equal(run_step(PROJECT_PREPARE), 0);
	assert_true(f.place.awaits_apply);
	deploy("grep -q 1 $M");
	f.is_in_use = false;
	deploy("grep -q 2 $M && grep -q 1 mounted && echo late >mounted && rm mounted");
	assert_non_null(strstr(f.place.notice ?: "", "is kept as node/s/replaced/"));
	sh("grep -rq late node/s/replaced && rm $M");
	assert_int_equal(run_step(PROJECT_LOOK), SW_EUNAVAIL);
	deploy("[ ! -e $M ]");
	sh("cmp p $M");
}

static void the_nodes_own_path_counts_only_if_it_has_files_and_came_first(void **state)
{
	(void)state;
	deploy("mkdir p && echo 1 >p/a && cp -a p own");
	assert_string_equal(f.place.path, "own");
	assert_null(f.place.notice);
	deploy("echo 2 >p/a");
	assert_non_null(f.place.notice);
	deploy("grep -q 1 own/a && rm own/a && mkdir own/a");
	sh(SAME);
	deploy("touch own/b");
	assert_string_equal(f.place.path, "node/s/files/p");
	sh("rm -r $M own && mkdir host && ln -s $PWD/host $M");
	assert_int_equal(run_step(PROJECT_LOOK), SW_EDENIED);
}

static void an_unpacked_version_needs_its_key(void **state)
{
	static const uint8_t other_key[PROJECT_KEY_SIZE] = {1};
	const struct place_request request = {&f.mount, PROJECT_PREPARE, other_key};

	(void)state;
	f.project.shared = false;
	deploy("mkdir p && echo 1 >p/a");
	free(take_ptr(&f.place.path));
	assert_int_equal(places_prepare(f.places, &request, &f.place, &f.err), SW_ECORRUPT);
}

static void unused_and_damaged_blobs_are_dropped(void **state)
{
	sw_autofree char *old = NULL;

	(void)state;
	f.project.shared = false;
	deploy("mkdir p && seq 50000 >p/a && echo 1 >p/b");
	old = sw_strdup(f.tree);
	deploy("echo 2 >p/b");
	assert_int_equal(blobs_remove_trees(f.blobs, &old, 1, 1, &f.err), 0);
	assert_true(blobs_has_tree(f.blobs, old)); /* it was used since */
	assert_int_equal(blobs_remove_trees(f.blobs, &old, 1, INT64_MAX, &f.err), 0);
	sh("echo 1 >p/b");
	assert_int_equal(send_project(), 3);
	places_free(f.places);
	blobs_free(f.blobs);
	sh("rm -r node/.versions && echo damage | dd of=node/.blobs.db bs=1 seek=150000 "
	   "conv=notrunc status=none");
	f.places = places_new("node", f.blobs = blobs_new("node"));
	assert_int_equal(run_step(PROJECT_PREPARE), SW_ENOTFOUND);
	assert_int_equal(send_project(), 1);
	deploy("[ ! -e $M ]");
	sh(SAME);
}

static void sources_are_named_alike_everywhere_and_stay_in_their_stack(void **state)
{
	static const char *const names[][2] = {{".", "."},
					       {"a/b", "./a/b"},
					       {"..", ".."},
					       {"../../a", "../../a"},
					       {"..a", "./..a"}};
	static char *const invalid[] = {"/etc", PROJECTS_DIR "/s", PROJECTS_DIR "/s/placed",
					PROJECTS_DIR "/s/files/../../t/files",
					PROJECTS_DIR "/.versions/files"};

	(void)state;
	f.project.host_path = "";
	for (size_t i = 0; i < SW_COUNT(names); i++) {
		sw_autofree char *source = f.mount.source = project_source_path("s", names[i][0]);
		sw_autofree char *name = project_mount_name(&f.mount);

		assert_true(source != NULL && project_mount_is_valid(&f.mount));
		assert_string_equal(name, names[i][1]);
		f.mount.source = invalid[i];
		assert_false(project_mount_is_valid(&f.mount));
	}
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(an_unpacked_version_needs_its_key, set_up,
						tear_down),
		TEST(content_modes_and_links_arrive_and_only_changes_are_sent),
		TEST(a_directory_on_another_disk_is_updated_too),
		TEST(a_file_that_changes_while_it_is_sent_is_refused),
		TEST(what_a_container_wrote_is_never_lost),
		TEST(a_fresh_checkout_removes_nothing_once_a_container_has_written),
		TEST(owners_follow_the_project_unless_a_container_has_set_them),
		TEST(a_checkouts_modes_do_not_reach_data),
		TEST(data_keeps_its_mode_through_later_deploys_and_rollbacks),
		TEST(a_folder_that_the_project_gains_leaves_the_mode_of_data_alone),
		TEST(deleted_and_renamed_directories_stay_so_after_a_move),
		TEST(a_directory_with_more_files_than_a_mark_holds_travels_too),
		TEST(what_release_0_2_placed_can_be_updated_and_moved),
		TEST(a_source_inside_another_shares_its_record),
		TEST(an_empty_folders_mode_applies_only_until_the_first_write),
		TEST(a_reset_waits_for_its_task_and_spares_data_that_is_put_back),
		TEST(marks_are_read_only_if_a_copy_has_names_that_the_project_lacks),
		TEST(a_file_can_be_reset_too),
		TEST(random_edits_and_interrupted_updates_end_in_the_projects_content),
		TEST(a_mounted_file_is_replaced_only_in_its_turn_and_keeps_late_writes),
		TEST(the_nodes_own_path_counts_only_if_it_has_files_and_came_first),
		TEST(unused_and_damaged_blobs_are_dropped),
		TEST(sources_are_named_alike_everywhere_and_stay_in_their_stack),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
