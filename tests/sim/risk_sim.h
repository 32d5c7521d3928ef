/**
 * A project is edited and deployed at random, beside a neighbor, to test the rule for hidden data
 * (docs/protocols/risks.md). The judge does not ask manager/data. It keeps the files that the tasks
 * write, and looks at what each program finds before and after a deploy.
 */
#pragma once

#include "base/buf.h"
#include "base/strmap.h"
#include "tests/unit/control_fixture.h"

enum { PROGRAMS_MAX = 64, ROLES_MAX = 6, MOUNTS_MAX = 3, VIEW_MAX = 8, NAME_SIZE = 96 };
enum { N_USERS = 3 };              /* their IDs begin with root's */
enum { NEIGHBOR = ROLES_MAX - 1 }; /* the role that the other project has */

enum source {
	SOURCE_NONE,
	SOURCE_VOLUME,
	SOURCE_FOLDER,
	SOURCE_ANONYMOUS,
	SOURCE_TMPFS,
};

struct file_mount {
	enum source source;
	unsigned number; /* of the volume or folder */
	bool is_read_only, is_cache;
};

/** A service in the file. Its program keeps its image's name and its paths through renames. */
struct role {
	bool exists;
	unsigned program; /* 0 if the role has never had one */
	unsigned name, release, setting, replicas, user;
	struct file_mount mounts[MOUNTS_MAX]; /* one for each of its paths */
};

struct project {
	unsigned name;
	bool has_stack_rules;
	struct role roles[ROLES_MAX];
};

/** What is on a node's disk under one name. */
struct data {
	uint64_t last_write; /* 0 if it is empty; a copy has that of its original */
	uint64_t first_write, last_start;
	uint64_t origin; /* the last_write that a copy has brought here */
	unsigned
		owners; /* a bit for each user who has files there, which only it and root can write */
};

/** What a program finds under one path. */
struct sight {
	char path[NAME_SIZE];
	char name[NAME_SIZE]; /* "" for scratch space */
	bool writes, is_home, is_anonymous, is_cache;
};

struct view {
	bool exists;
	unsigned long name; /* the number in the service's key */
	uint64_t clock;     /* when the program last had this view */
	unsigned user;
	struct sight sights[VIEW_MAX];
	size_t n;
};

struct sim {
	struct world *world;
	struct sw_rand rand;
	struct project file;
	bool takes_two_steps; /* some releases begin with `run`, or with a deploy of one service */
	bool changes_users;
	unsigned n_names, n_programs;    /* how many have been given out */
	struct view views[PROGRAMS_MAX]; /* of each program, when it last had a service */

	struct sw_strmap disks; /* "NODE NAME" -> struct data */
	uint64_t clock;

	struct sw_buf log;
	unsigned n_edits, n_risks, n_returns;
};

/* risk_edits.c */
void draw_project(struct sim *s);
void draw_edit(struct sim *s);
/** Returns the project's spec in protobuf's text format. The caller frees it. */
char *project_text(const struct project *p, bool is_neighbor);
/** Returns the path of the image's VOLUME, or NULL. */
const char *image_volume(const char *image, char path[NAME_SIZE]);

/* risk_nodes.c */
/** Runs the leader and the nodes until nothing changes any more. Running programs then write. */
void settle(struct sim *s);
unsigned program_of(const Pb__TaskSpec *spec);
/** Returns what a task of the service finds. */
struct view view_of(const Pb__Service *service, const Pb__TaskSpec *spec);
struct data *data_on(struct sim *s, uint64_t node_id, const char *name);

static inline unsigned draw(struct sim *s, unsigned n)
{
	return (unsigned)sw_rand_below(&s->rand, n);
}
