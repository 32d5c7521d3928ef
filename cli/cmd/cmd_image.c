/*
 * The commands `image ls`, `image pull`, `image load`, `image import` and `image rm`. They manage
 * this host's images through its agent.
 */
#include "cli/cmd/cmd.h"

#include "base/clock.h"
#include "base/json.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/image/registry_auth.h"
#include "cli/output/human.h"
#include "cli/output/table.h"
#include "proto/image_name.h"
#include "proto/local.pb-c.h"
#include "proto/msg.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>

enum { CHUNK_BYTES = 128 * 1024, SHORT_ID_LEN = 12, FULL_ID_LEN = sizeof "sha256:" - 1 + 64 };

static const char *without_sha256_prefix(const char *id)
{
	const char *hex = sw_skip_prefix(id, "sha256:");

	return hex != NULL ? hex : id;
}

/* The length of the repository name in "repository:tag" or "repository@sha256:…". */
static size_t repository_len(const char *name)
{
	const char *slash = strrchr(name, '/');
	const char *last_component = slash != NULL ? slash : name;

	return (size_t)(last_component - name) + strcspn(last_component, "@:");
}

/*
 * As in Docker, a name of the form REPOSITORY@DIGEST is listed only if the image has no tag in that
 * repository.
 */
static bool should_list_name(const Pb__ImageSummary *image, const char *name)
{
	size_t repo_len = repository_len(name);

	if (name[repo_len] != '@')
		return true;
	for (size_t k = 0; k < image->n_names; k++)
		if (strncmp(image->names[k], name, repo_len) == 0 &&
		    image->names[k][repo_len] == ':')
			return false;
	return true;
}

static bool matches_name_argument(const struct cli *cli, const char *full_name)
{
	sw_autofree char *name = image_familiar_name(full_name);

	return cli->n_args == 0 || image_matches(name, cli->args[0]);
}

/*
 * Checks the image against each `--filter reference=PATTERN`, and returns the first pattern that
 * matches, or "" if none does.
 *
 * The caller stores the result in the row's "Reference" field. filter.c does not understand
 * wildcards, but it keeps a row whose field equals the filter's value. Returning the pattern itself
 * therefore makes a matching image pass the filter.
 */
static const char *matching_reference_pattern(const struct cli *cli, const char *full_name)
{
	sw_autofree char *name = image_familiar_name(full_name);
	const char *filter, *pattern;

	for (size_t i = 0; (filter = cli_option_nth_value(cli, "filter", i)) != NULL; i++)
		if ((pattern = sw_skip_prefix(filter, "reference=")) != NULL &&
		    image_matches(name, pattern))
			return pattern;
	return "";
}

/*
 * Builds the table row for one of the image's names. The fields under "FilterOnly" can be matched
 * by --filter, but are never printed.
 */
static json_t *image_row(const struct cli *cli, const Pb__ImageSummary *image, const char *name)
{
	char size[32], created_ago[48];
	bool no_trunc = cli_flag_is_on(cli, "no-trunc");
	size_t repo_len = repository_len(name);
	sw_autofree char *id = sw_asprintf("%.*s", no_trunc ? FULL_ID_LEN : SHORT_ID_LEN,
					   no_trunc ? image->id : without_sha256_prefix(image->id));
	sw_autofree char *full_repo = sw_strndup(name, repo_len),
			 *repo = image_familiar_name(full_repo);

	return json_pack("{sssssssssssss{ssss}}", "Repository", repo_len > 0 ? repo : "<none>",
			 "Tag", name[repo_len] == ':' ? name + repo_len + 1 : "<none>", "ID", id,
			 "Digest", image->digest, "CreatedSince",
			 image->created_ms > 0
				 ? human_time_ago(image->created_ms, sw_wall_ms(), created_ago)
				 : "N/A",
			 "Size", human_size(image->size, size), "FilterOnly", "Reference",
			 matching_reference_pattern(cli, name), "Dangling",
			 name[repo_len] == ':' ? "false" : "true");
}

int cmd_image_ls(struct cli *cli, struct sw_error *err)
{
	/* Each field name is followed by its column header. */
	static const char *const headers[] = {"ID", "IMAGE ID", "CreatedSince", "CREATED", NULL};
	Pb__ImageListRequest request = PB__IMAGE_LIST_REQUEST__INIT;
	sw_automsg Pb__ImageListReply *r = NULL;
	sw_autojson json_t *rows = json_array();
	struct client *c;
	int rc = cli_get_client(cli, &c, err);

	if (rc == 0)
		rc = client_call(c, METHOD_ImageList, &request.base, &r, err);
	for (size_t i = 0; rc == 0 && i < r->n_images; i++) {
		const Pb__ImageSummary *image = r->images[i];

		if (image->n_names == 0 && matches_name_argument(cli, ""))
			json_array_append_new(rows, image_row(cli, image, ""));
		for (size_t k = 0; k < image->n_names; k++)
			if (should_list_name(image, image->names[k]) &&
			    matches_name_argument(cli, image->names[k]))
				json_array_append_new(rows, image_row(cli, image, image->names[k]));
	}
	if (rc == 0)
		rc = cli_print_rows(cli, rows,
				    "table {{.Repository}}\t{{.Tag}}\t{{.ID}}\t{{.CreatedSince}}\t"
				    "{{.Size}}",
				    headers, err);
	return rc;
}

/* ---- load, import ---- */

struct archive_upload {
	int fd;
	bool quiet;
	Pb__ImageLoadRequest request;
	uint8_t data[CHUNK_BYTES];
};

static int next_chunk(ProtobufCMessage **ret, void *arg, struct sw_error *err)
{
	struct archive_upload *upload = arg;
	ssize_t n;

	do
		n = read(upload->fd, upload->data, sizeof upload->data);
	while (n < 0 && errno == EINTR);
	if (n < 0)
		return sw_fail_sys(err, errno, "can't read the archive");
	if (n == 0)
		return CLIENT_NEXT_END;
	upload->request.data = (ProtobufCBinaryData){(size_t)n, upload->data};
	*ret = &upload->request.base;
	return CLIENT_NEXT_MESSAGE;
}

static void load_on_progress(const ProtobufCMessage *m, void *arg)
{
	const Pb__ImageProgress *p = (const Pb__ImageProgress *)m;
	const struct archive_upload *upload = arg;

	if (upload->quiet)
		return;
	if (p->line[0] != 0)
		printf("%s\n", p->line);
	if (p->image != NULL && !sw_is_empty(upload->request.import_as)) {
		/* Print only the requested name: the image may already have other names. */
		printf("Loaded image: %s\n", upload->request.import_as);
		return;
	}
	for (size_t i = 0; p->image != NULL && i < p->image->n_names; i++)
		printf("Loaded image: %s\n", p->image->names[i]);
	if (p->image != NULL && p->image->n_names == 0)
		printf("Loaded image ID: %s\n", p->image->id);
}

/*
 * Sends an archive to the agent. If `import_as` is empty, the archive holds saved images. Otherwise
 * it holds a root file system, which becomes an image with that name.
 */
static int send_archive(struct cli *cli, const char *path, const char *import_as,
			struct sw_error *err)
{
	static const struct client_stream_ops ops = {.on_message = load_on_progress,
						     .next = next_chunk};
	bool is_stdin = sw_is_empty(path) || sw_streq(path, "-");
	struct client *c;
	struct archive_upload *upload;
	int rc = cli_get_client(cli, &c, err);
	sw_autoclose int fd = -1;

	if (rc != 0)
		return rc;
	fd = is_stdin ? dup(STDIN_FILENO) : open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return sw_fail_sys(err, errno, "%s", is_stdin ? "stdin" : path);
	if (isatty(fd))
		return sw_fail(
			err, SW_EINVAL,
			"expected an archive in a file or on stdin, but stdin is a terminal");
	upload = sw_new(struct archive_upload);
	pb__image_load_request__init(&upload->request);
	upload->request.import_as = (char *)import_as;
	upload->fd = fd;
	upload->quiet = cli_flag_is_on(cli, "quiet");
	rc = client_call_streaming(c, METHOD_ImageLoad, NULL, &ops, upload, err);
	free(upload);
	return rc;
}

int cmd_image_load(struct cli *cli, struct sw_error *err)
{
	return send_archive(cli, cli_option_value(cli, "input"), "", err);
}

int cmd_image_import(struct cli *cli, struct sw_error *err)
{
	return send_archive(cli, cli->args[0], cli->args[1], err);
}

/* ---- pull, rm ---- */

static void pull_on_progress(const ProtobufCMessage *m, void *arg)
{
	const Pb__ImageProgress *p = (const Pb__ImageProgress *)m;
	const struct cli *cli = arg;

	if (p->line[0] != 0 && !cli_flag_is_on(cli, "quiet"))
		printf("%s\n", p->line);
	if (p->image == NULL)
		return;
	if (!cli_flag_is_on(cli, "quiet"))
		printf("Digest: %s\n", p->image->digest);
	for (size_t i = 0; i < p->image->n_names; i++)
		printf("%s\n", p->image->names[i]);
}

int cmd_image_pull(struct cli *cli, struct sw_error *err)
{
	static const struct client_stream_ops ops = {.on_message = pull_on_progress};
	Pb__ImagePullRequest request = PB__IMAGE_PULL_REQUEST__INIT;
	sw_autofree char *auth = registry_auth_for_image(cli->args[0]);
	struct client *c;
	int rc = cli_get_client(cli, &c, err);

	request.reference = cli->args[0];
	if (auth != NULL)
		request.auth = auth;
	return rc != 0 ? rc
		       : client_call_streaming(c, METHOD_ImagePull, &request.base, &ops, cli, err);
}

static int remove_image(struct cli *cli, size_t i, void *ctx, struct sw_error *err)
{
	Pb__ImageRef request = PB__IMAGE_REF__INIT;
	sw_automsg Pb__ImageRemoveReply *r = NULL;
	struct client *c;
	int rc = cli_get_client(cli, &c, err);

	(void)ctx;
	request.ref = cli->args[i];
	if (rc == 0)
		rc = client_call(c, METHOD_ImageRemove, &request.base, &r, err);
	for (size_t k = 0; rc == 0 && k < r->n_untagged; k++)
		printf("Untagged: %s\n", r->untagged[k]);
	for (size_t k = 0; rc == 0 && k < r->n_deleted; k++)
		printf("Deleted: %s\n", r->deleted[k]);
	return rc;
}

int cmd_image_rm(struct cli *cli, struct sw_error *err)
{
	return cli_for_each_arg(cli, remove_image, NULL, err);
}
