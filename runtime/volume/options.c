/* Validates the options of the local volume driver, and translates them into mount(2) calls. */
#include "runtime/volume/options.h"

#include "base/buf.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/container.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netdb.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>

enum { MOUNT_DATA_MAX_BYTES = 4000 };

static const struct mount_flag {
	const char *name;
	unsigned long set, clear;
} mount_flags[] = {
	{"defaults", 0, 0},
	{"ro", MS_RDONLY, 0},
	{"rw", 0, MS_RDONLY},
	{"bind", MS_BIND, 0},
	{"rbind", MS_BIND | MS_REC, 0},
	{"nosuid", MS_NOSUID, 0},
	{"suid", 0, MS_NOSUID},
	{"nodev", MS_NODEV, 0},
	{"dev", 0, MS_NODEV},
	{"noexec", MS_NOEXEC, 0},
	{"exec", 0, MS_NOEXEC},
	{"sync", MS_SYNCHRONOUS, 0},
	{"async", 0, MS_SYNCHRONOUS},
	{"noatime", MS_NOATIME, 0},
	{"nodiratime", MS_NODIRATIME, 0},
	{"relatime", MS_RELATIME, 0},
	{"strictatime", MS_STRICTATIME, 0},
};

/* The arguments for mount(2). `data` holds the mount options that are not in mount_flags. */
struct mount_args {
	const char *type, *device;
	unsigned long flags;
	struct sw_buf data;
};

/* Returns the value of the last "key=value" option with this key, or "" if there is none. */
static const char *get_option(char *const *options, const char *key)
{
	const char *value = NULL;
	size_t key_len = strlen(key);

	for (; options != NULL && *options != NULL; options++)
		if (strncmp(*options, key, key_len) == 0 && (*options)[key_len] == '=')
			value = *options + key_len + 1;
	return value != NULL ? value : "";
}

const char *vol_options_device(char *const *options)
{
	return get_option(options, "device");
}

/* Returns false if `option` is not a mount flag. */
static bool apply_flag(struct mount_args *args, const char *option)
{
	for (size_t i = 0; i < SW_COUNT(mount_flags); i++) {
		if (!sw_streq(mount_flags[i].name, option))
			continue;
		args->flags = (args->flags | mount_flags[i].set) & ~mount_flags[i].clear;
		return true;
	}
	return false;
}

int vol_options_check(char *const *options, struct sw_error *err)
{
	const char *type = get_option(options, "type"), *device = get_option(options, "device");
	sw_autofree char *mount_options = sw_asprintf(",%s,", get_option(options, "o"));
	bool is_bind =
		strstr(mount_options, ",bind,") != NULL || strstr(mount_options, ",rbind,") != NULL;
	size_t n_bytes = 0;

	for (char *const *option = options; option != NULL && *option != NULL; option++) {
		n_bytes += strlen(*option) + 1;
		if (n_bytes > VOLUME_OPTIONS_MAX_BYTES)
			return sw_fail(err, SW_EINVAL,
				       "the driver options are longer than %d bytes",
				       VOLUME_OPTIONS_MAX_BYTES);
		if (strchr(*option, '\n') != NULL)
			return sw_fail(err, SW_EINVAL, "a driver option contains a line break");
		if (sw_skip_prefix(*option, "type=") == NULL &&
		    sw_skip_prefix(*option, "o=") == NULL &&
		    sw_skip_prefix(*option, "device=") == NULL)
			return sw_fail(err, SW_EINVAL,
				       "unknown driver option \"%.60s\": the local driver accepts "
				       "only \"type\", \"o\" and \"device\"",
				       *option);
	}
	if (options == NULL || *options == NULL)
		return 0;
	if (*device == 0 && !sw_streq(type, "tmpfs"))
		return sw_fail(err, SW_EINVAL, "the driver option \"device\" is required");
	if (*type == 0 && !is_bind)
		return sw_fail(err, SW_EINVAL,
			       "the driver option \"type\" is required (such as nfs or tmpfs)");
	return 0;
}

/* Appends the IP address of `host` to `out`, because the kernel can't resolve host names. */
static int resolve_host(const char *host, size_t host_len, struct sw_buf *out, struct sw_error *err)
{
	sw_autofree char *name = sw_strndup(host, host_len);
	const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
	struct addrinfo *found = NULL;
	char address[INET6_ADDRSTRLEN] = "";
	int rc = getaddrinfo(name, NULL, &hints, &found);

	if (rc != 0)
		return sw_fail(err, SW_EUNAVAIL, "can't resolve the host name \"%s\": %s", name,
			       gai_strerror(rc));
	(void)getnameinfo(found->ai_addr, found->ai_addrlen, address, sizeof address, NULL, 0,
			  NI_NUMERICHOST);
	freeaddrinfo(found);
	sw_buf_add_str(out, address);
	return 0;
}

/* In a CIFS password, two commas stand for one, and the kernel must see both. */
static char **split_mount_options(const char *text, bool is_cifs)
{
	char **parts = NULL;

	while (*text != 0) {
		bool has_escapes = is_cifs && sw_skip_prefix(text, "pass") != NULL;
		size_t n = strcspn(text, ",");

		while (has_escapes && text[n] == ',' && text[n + 1] == ',')
			n += 2 + strcspn(text + n + 2, ",");
		sw_autofree char *part = sw_strndup(text, n);

		parts = sw_strv_add(parts, part);
		text += n + (text[n] != 0);
	}
	return parts;
}

static int parse_mount_options(struct mount_args *args, const char *mount_options,
			       struct sw_error *err)
{
	bool is_cifs = sw_streq(args->type, "cifs") || sw_streq(args->type, "smb3"),
	     has_server = false;
	bool is_nfs = sw_streq(args->type, "nfs") || sw_streq(args->type, "nfs4");
	char **parts = split_mount_options(mount_options, is_cifs);
	int rc = 0;

	for (size_t i = 0; rc == 0 && parts != NULL && parts[i] != NULL; i++) {
		const char *server = sw_skip_prefix(parts[i], "addr=");

		if (*parts[i] == 0 || apply_flag(args, parts[i]))
			continue;
		sw_buf_add_str(&args->data, args->data.len > 0 ? "," : "");
		has_server |= server != NULL || sw_skip_prefix(parts[i], "ip=") != NULL;
		if (server != NULL && (is_nfs || is_cifs)) {
			sw_buf_add_str(&args->data, "addr=");
			rc = resolve_host(server, strlen(server), &args->data, err);
		} else {
			sw_buf_add_str(&args->data, parts[i]);
		}
	}
	sw_strv_free(parts);
	if (rc == 0 && is_cifs && !has_server && sw_skip_prefix(args->device, "//") != NULL) {
		sw_buf_add_str(&args->data, args->data.len > 0 ? ",ip=" : "ip=");
		rc = resolve_host(args->device + 2, strcspn(args->device + 2, "/"), &args->data,
				  err);
	}
	if (rc == 0 && args->data.overflow)
		rc = sw_fail(err, SW_ETOOBIG, "the mount options are longer than %d bytes",
			     MOUNT_DATA_MAX_BYTES);
	return rc;
}

static int mount_volume(const struct mount_args *args, const char *path, const char *data,
			struct sw_error *err)
{
	bool is_bind = (args->flags & MS_BIND) != 0;
	struct stat st;

	if (is_bind && stat(args->device, &st) < 0)
		return sw_fail(err, SW_EINVAL, "device %s does not exist on this node",
			       args->device);
	if (is_bind && !S_ISDIR(st.st_mode))
		return sw_fail(err, SW_EINVAL, "device %s is not a directory", args->device);
	if (mount(args->device, path, is_bind ? NULL : args->type, args->flags,
		  is_bind ? NULL : data) < 0)
		/* The message omits the options, because they may contain a password. */
		return sw_fail_sys(err, errno, "can't mount \"%s\" as type %s", args->device,
				   is_bind ? "bind" : args->type);
	/* A new bind mount ignores flags such as "ro", so apply them with a remount. */
	if (is_bind && (args->flags & ~(unsigned long)(MS_BIND | MS_REC)) != 0 &&
	    mount(NULL, path, NULL, (args->flags & ~(unsigned long)MS_REC) | MS_REMOUNT, NULL) <
		    0) {
		int saved_errno = errno;

		umount2(path, MNT_DETACH);
		return sw_fail_sys(err, saved_errno, "can't remount the bind mount of %s",
				   args->device);
	}
	return 0;
}

int vol_mount_with_options(char *const *options, const char *path, struct sw_error *err)
{
	struct mount_args args = {.type = get_option(options, "type"),
				  .device = get_option(options, "device"),
				  .data = SW_BUF_INIT(MOUNT_DATA_MAX_BYTES)};
	int rc = vol_options_check(options, err);

	if (*args.device == 0)
		args.device = "tmpfs";
	if (rc == 0)
		rc = parse_mount_options(&args, get_option(options, "o"), err);
	if (rc == 0)
		rc = mount_volume(&args, path, sw_buf_str(&args.data), err);
	sw_buf_fini(&args.data);
	return rc;
}
