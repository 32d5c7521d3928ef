#include "cli/ssh/remote.h"

#include "base/fs.h"
#include "base/id.h"
#include "base/portable.h"
#include "base/str.h"
#include "cli/client/context.h"
#include "cli/ssh/installed_release.h"
#include "cli/ssh/scripts.h"
#include "cli/tunnel/saved.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>

#define UPLOAD_DIR "/var/cache/swarm-upload" /* also named in remote.sh */

enum { MAX_SCRIPT_BYTES = 1 << 20, MAX_REPORT_BYTES = 64 * 1024, MAX_DERIVED_NAME_LEN = 64 };

static char *const setup_options[] = {"ssh",  "release", "method",          "apt-source",
				      "name", "role",    "docker-stand-in", NULL};

/* These name files on this machine, so the host gets copies under other names. */
static char *const file_options[] = {"from-backup", "passphrase-file", "password-file",
				     "credentials", "ssh-key",         "known-hosts",
				     NULL};

static char *script_text(enum ssh_script script)
{
	const struct embedded_file *f = &ssh_scripts[script];

	return sw_strndup(f->data, (size_t)(f->end - f->data));
}

/* The script goes to standard input, which keeps join tokens out of sudo's log. */
int remote_call(const struct ssh *s, const char *const *words, struct sw_buf *output,
		struct sw_error *err)
{
	sw_auto(sw_buf) struct sw_buf script = SW_BUF_INIT(MAX_SCRIPT_BYTES);
	sw_autofree char *functions = script_text(SCRIPT_REMOTE);
	sw_autoclose int fd = -1;

	/* Because of the braces, a call that arrives only in part does not run. */
	sw_buf_addf(&script, "%s{ %s", functions, words[0]);
	while (*++words != NULL)
		ssh_append_quoted(&script, *words);
	sw_buf_add_str(&script, "; } </dev/null\n");
	if (script.overflow)
		return sw_fail(err, SW_ETOOBIG, "the arguments are too long");
	fd = sw_unnamed_file();
	if (fd < 0 || sw_write_all(fd, script.data, script.len) != 0 || lseek(fd, 0, SEEK_SET) != 0)
		return sw_fail_sys(err, errno, "can't write a temporary file");
	return ssh_run(s, "exec sh -s -- \"$1\"", fd, output, err);
}

struct word {
	char text[64];
};

/* Returns the word after `label`, or an empty one. It is safe to print. */
static struct word word_after(const struct sw_buf *report, const char *label)
{
	const char *found = strstr(sw_buf_str(report), label);
	const char *value = found != NULL ? found + strlen(label) : "";
	struct word word = {0};

	for (size_t i = 0; i + 1 < sizeof word.text && isgraph((unsigned char)value[i]); i++)
		word.text[i] = value[i];
	return word;
}

int remote_describe(const struct ssh *s, struct remote_state *ret, struct sw_error *err)
{
	sw_auto(sw_buf) struct sw_buf report = SW_BUF_INIT(MAX_REPORT_BYTES);
	int rc = remote_call(s, REMOTE_WORDS("describe"), &report, err);
	struct word membership = word_after(&report, "Swarm: ");

	ret->has_agent = membership.text[0] != 0;
	ret->in_cluster = ret->has_agent && !sw_streq(membership.text, "inactive");
	ret->has_relay = sw_streq(word_after(&report, "Relay: ").text, "true");
	ret->is_manager = sw_streq(word_after(&report, "Is Manager: ").text, "true");
	if (!sw_id_parse(word_after(&report, "NodeID: ").text, &ret->node_id))
		ret->node_id = 0;
	snprintf(ret->version, sizeof ret->version, "%s", word_after(&report, "Version: ").text);
	return rc;
}

static int upload(const struct ssh *s, const char *dir, const char *name, struct sw_error *err)
{
	sw_autofree char *path = release_file_path(dir, name);
	sw_autofree char *command = sw_asprintf("cat >" UPLOAD_DIR "/%s", name);
	sw_autoclose int fd = open(path, O_RDONLY | O_CLOEXEC);

	if (fd < 0)
		return sw_fail_sys(err, errno, "can't open %s", path);
	printf("Uploading %s\n", name);
	return ssh_run(s, command, fd, NULL, err);
}

int remote_upload_backup(const struct ssh *s, const char *path, struct sw_error *err)
{
	sw_autoclose int fd = open(path, O_RDONLY | O_CLOEXEC);

	if (fd < 0)
		return sw_fail_sys(err, errno, "can't open %s", path);
	return ssh_run(s, "mkdir -p " UPLOAD_DIR " && umask 077 && cat >" REMOTE_BACKUP_PATH, fd,
		       NULL, err);
}

static int install_from_directory(const struct ssh *s, const struct release *r, const char *method,
				  const char *arch, struct sw_error *err)
{
	sw_auto(sw_buf) struct sw_buf checksums = SW_BUF_INIT(MAX_REPORT_BYTES);
	struct release_files files;
	sw_autofree char *dir = NULL;
	int rc = installed_release_provide(r, method, arch, &files, &dir, err);

	for (unsigned i = 0; rc == 0 && i < files.n_items; i++) {
		sw_buf_addf(&checksums, "%s  %s\n", files.items[i].digest, files.items[i].name);
		rc = upload(s, dir, files.items[i].name, err);
	}
	return rc
		       ?: remote_call(
				  s,
				  REMOTE_WORDS("install_uploaded", sw_buf_str(&checksums), method),
				  NULL, err);
}

int remote_install(const struct ssh *s, const struct release *r, struct sw_error *err)
{
	sw_auto(sw_buf) struct sw_buf needs = SW_BUF_INIT(MAX_REPORT_BYTES);
	sw_autofree char *installer = script_text(SCRIPT_INSTALL);
	int rc = remote_call(s, REMOTE_WORDS("prepare", installer, r->method), &needs, err);
	struct word method = word_after(&needs, "Method: "),
		    arch = word_after(&needs, "Architecture: ");
	bool uses_apt = sw_streq(method.text, "apt");

	if (rc != 0)
		return rc;
	if (r->location == NULL && !uses_apt)
		return sw_fail(err, SW_EPRECOND, NO_RELEASE_TEXT);
	printf("Installing Swarm from %s (%s, %s)\n", r->location ?: "the host's sources",
	       method.text, arch.text);
	if (r->index != NULL)
		return install_from_directory(s, r, method.text, arch.text, err);
	if (r->apt_source != NULL && uses_apt)
		return remote_call(s, REMOTE_WORDS("install_with_apt", r->apt_source), NULL, err);
	if (r->location != NULL)
		return remote_call(s, REMOTE_WORDS("install_hosted", r->location, r->method), NULL,
				   err);
	rc = remote_call(s, REMOTE_WORDS("install_with_apt", ""), NULL, err);
	return rc == SW_EPRECOND ? sw_fail(err, rc, NO_RELEASE_TEXT) : rc;
}

int remote_check_release(const struct ssh *s, const struct release *r, const char *hosted_index,
			 struct sw_error *err)
{
	sw_auto(sw_buf) struct sw_buf needs = SW_BUF_INIT(MAX_REPORT_BYTES);
	sw_autofree char *installer = script_text(SCRIPT_INSTALL), *dir = NULL;
	int rc = remote_call(s, REMOTE_WORDS("print_needs", installer, r->method), &needs, err);
	struct word method = word_after(&needs, "Method: "),
		    arch = word_after(&needs, "Architecture: ");
	struct release_files files;

	if (rc != 0)
		return rc;
	if (r->index != NULL)
		return installed_release_provide(r, method.text, arch.text, &files, &dir, err);
	if (release_index_has(hosted_index, r->version, arch.text))
		return 0;
	return sw_fail(err, SW_ENOTFOUND, "%s has no packages of %s for %s", r->location,
		       r->version, arch.text);
}

int remote_remember(const struct cli *cli, const struct ssh *s, uint64_t node_id,
		    struct sw_error *err)
{
	const char *url = s->destination.url;
	bool has_option = cli_shared_value(cli, "ssh") != NULL;
	int rc = has_option ? saved_set(SAVED_SSH_COMMAND, url, s->program, err) : 0;

	return rc != 0 || node_id == 0
		       ? rc
		       : saved_set(SAVED_NODE_URL, sw_id_format(node_id).text, url, err);
}

int remote_remember_first_server(const struct cli *cli, const struct ssh *s, uint64_t node_id,
				 struct sw_error *err)
{
	int rc = remote_remember(cli, s, node_id, err);

	if (rc != 0 || node_id == 0)
		return rc;
	return saved_set(SAVED_FIRST_SERVER, sw_id_format(node_id).text, "", err);
}

char *remote_context_name(const struct ssh *s)
{
	const char *host = ssh_destination_host(&s->destination);
	char *name = sw_strndup(host, strnlen(host, MAX_DERIVED_NAME_LEN));

	for (char *p = name; *p != 0; p++)
		if (!isalnum((unsigned char)*p) && (p == name || strchr(".-", *p) == NULL))
			*p = '_';
	return name;
}

void remote_note_role(struct cli *cli, uint64_t node_id, Pb__NodeRole role)
{
	sw_autofree char *url = saved_get(SAVED_NODE_URL, sw_id_format(node_id).text);
	enum context_edit edit = role == PB__NODE_ROLE__MANAGER ? CONTEXT_PUT_LAST : CONTEXT_REMOVE;
	struct sw_error err;

	if (url != NULL &&
	    context_edit_ssh_address(cli_selected_context(cli), url, edit, &err) != 0)
		cli_warn("%s", err.msg);
}

static bool is_global_option(const char *name)
{
	for (const struct cli_option *o = cli_global_options; o->name != NULL; o++)
		if (sw_streq(o->name, name))
			return true;
	return false;
}

char **remote_add_forwarded_options(const struct cli *cli, char **words)
{
	for (size_t i = 0; i < cli->n_options; i++) {
		const struct cli_parsed_option *o = &cli->options[i];
		sw_autofree char *word = sw_asprintf("--%s=%s", o->name, o->value);

		if (!is_global_option(o->name) && !sw_strv_has(setup_options, o->name) &&
		    !sw_strv_has(file_options, o->name))
			words = sw_strv_add(words, word);
	}
	return words;
}

int remote_add_stand_in(const struct cli *cli, const struct ssh *s, struct sw_error *err)
{
	if (!cli_shared_flag(cli, "docker-stand-in"))
		return 0;
	return remote_call(s, REMOTE_WORDS("add_docker_stand_in"), NULL, err);
}

int remote_refuse_options(const struct cli *cli, struct sw_error *err)
{
	for (char *const *name = setup_options; *name != NULL; name++)
		if (cli_shared_value(cli, *name) != NULL)
			return sw_fail(err, SW_EINVAL, "--%s needs a host, such as root@server",
				       *name);
	return 0;
}
