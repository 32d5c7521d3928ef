/*
 * Requests that involve a registry: login, pull, push, and resolving a tag to a digest.
 *
 * An await_* call starts an RPC, and at first returns no result. When the answer arrives, the
 * handler runs again from the top, and the same call then returns the answer (see request.h).
 */
#include "cli/docker/find.h"
#include "proto/image/registry_login.h"
#include "proto/image_name.h"

static void check_login(struct request *r, char *host, char *auth)
{
	Pb__RegistryCheckRequest req = PB__REGISTRY_CHECK_REQUEST__INIT;

	req.host = host;
	req.auth = auth;
	await_rpc(r, METHOD_RegistryCheck, &req);
}

/* Only verifies the credentials; the client stores them itself. */
void registry_login(struct request *r)
{
	sw_autofree char *host = image_host_from_registry_url(
				 json_text_at_path(r->body, "serveraddress")),
			 *auth = NULL;

	if (credentials_from_auth_config(r->body, &auth, &r->err) == 0)
		check_login(r, host, auth);
	reply_json(r, 200, json_pack("{ssss}", "Status", "Login Succeeded", "IdentityToken", ""));
}

/*
 * Stores the request's credentials in the cluster, after verifying them. The cluster keeps only one
 * login per repository, so storing invalid credentials would break every service that pulls from
 * that repository.
 */
void registry_save_credentials_from_request(struct request *r, const char *image)
{
	sw_autofree char *auth = request_get_registry_auth(r), *host = image_registry_host(image);
	sw_autofree char *repository = registry_login_repository(image);
	Pb__RegistrySetRequest req = PB__REGISTRY_SET_REQUEST__INIT;
	Pb__RegistrySpec spec = PB__REGISTRY_SPEC__INIT;

	if (*auth == 0)
		return;
	check_login(r, host, auth);
	/*
	 * Give up only if the registry rejected the credentials. Other errors are ignored, because
	 * other nodes may be able to reach the registry even if this one can't.
	 */
	if (r->err.code != SW_EAUTH)
		request_ignore_error(r, 0 /* any error */);
	spec.name = repository;
	spec.auth = auth;
	req.spec = &spec;
	await_rpc(r, METHOD_RegistrySet, &req);
}

static json_t *platforms_to_json(const Pb__ResolvedImage *image)
{
	json_t *list = json_array();

	for (size_t i = 0; i < image->n_platforms; i++) {
		const char *name = image->platforms[i], *slash = strchr(name, '/');

		if (slash != NULL)
			json_array_append_new(list, json_pack("{ssss#}", "architecture", slash + 1,
							      "os", name, (int)(slash - name)));
	}
	return list;
}

/*
 * Resolves a tag to a digest. Docker's CLI then pins a service's image to that digest. An image
 * that was built in the cluster resolves to the digest of the cluster's own copy.
 */
void registry_resolve(struct request *r)
{
	sw_autofree char *auth = request_get_registry_auth(r);
	Pb__ImageResolveRequest req = PB__IMAGE_RESOLVE_REQUEST__INIT;
	Pb__ImageToResolve image = PB__IMAGE_TO_RESOLVE__INIT;
	const Pb__ImageResolveReply *reply;
	const char *at_sign;

	image.name = r->name_from_url;
	image.auth = auth;
	req.images = (Pb__ImageToResolve *[]){&image};
	req.n_images = 1;
	if ((reply = await_rpc(r, METHOD_ImageResolve, &req)) == NULL)
		return;
	at_sign = reply->n_images == 1 ? strchr(reply->images[0]->pinned_name, '@') : NULL;
	if (at_sign == NULL)
		sw_fail(&r->err, SW_ENOTFOUND, "%s: %s", r->name_from_url,
			reply->n_images == 1 ? reply->images[0]->error
					     : "could not resolve the image");
	else
		reply_json(r, 200,
			   json_pack("{s{ss}so}", "Descriptor", "digest", at_sign + 1, "Platforms",
				     platforms_to_json(reply->images[0])));
}

/* ---- pull and push ---- */

static void send_status_line(struct request *r, const char *prefix, const char *suffix)
{
	sw_autofree char *text = sw_asprintf("%s%s", prefix, suffix);

	reply_begin(r, REPLY_PROGRESS);
	reply_line(r, json_pack("{so}", "status", sanitized_json_string(text)));
}

/*
 * Relays the pull's progress to the client. The response does not begin until the agent's first
 * message arrives, and the agent sends that message only after it has found the image. A missing
 * image or a wrong password can therefore be reported as an HTTP status.
 *
 * r->state holds the image's ID from before the pull, or "" if this node did not have the image.
 */
static void pull_on_message(struct request *r, const ProtobufCMessage *m)
{
	const Pb__ImageProgress *p = (const Pb__ImageProgress *)m;
	sw_autofree char *full_name = image_name_with_tag(r, request_param(r, "fromImage")),
			 *name = image_familiar_name(full_name);

	if (r->reply_format == REPLY_NOT_STARTED)
		send_status_line(r, "Pulling ", name);
	if (p->image == NULL && *p->line != 0) {
		send_status_line(r, p->line, "");
		return;
	}
	if (p->image == NULL) {
		reply_line(r, json_pack("{sssss{sisiss}}", "id", name, "status", "Downloading",
					"progressDetail", "current", p->layers_done, "total",
					p->layers, "units", "layers"));
		return;
	}
	/* The client displays this line in place of the progress bar. */
	reply_line(r,
		   json_pack("{sssss{}}", "id", name, "status", "Pull complete", "progressDetail"));
	send_status_line(r, "Digest: ", *p->image->digest != 0 ? p->image->digest : p->image->id);
	send_status_line(r,
			 sw_streq(p->image->id, r->state) ? "Status: Image is up to date for "
							  : "Status: Downloaded newer image for ",
			 name);
}

static void pull_image(struct request *r)
{
	static const struct request_callbacks callbacks = {.on_message = pull_on_message};
	sw_autofree char *name = image_name_with_tag(r, request_param(r, "fromImage")),
			 *auth = request_get_registry_auth(r);
	sw_autojson json_t *previous = find_image(r, name);
	Pb__ImagePullRequest req = PB__IMAGE_PULL_REQUEST__INIT;

	request_ignore_error(r, SW_ENOTFOUND);
	check_requested_platform(r);
	if (!request_can_continue(r))
		return;
	req.reference = name;
	req.auth = auth;
	req.progress = true;
	r->state = sw_strdup(json_text_at_path(previous, "Id"));
	stream_open(r, &callbacks, METHOD_ImagePull, &req);
}

/* Whether `platform`, in the form [linux/]ARCH[/VARIANT], names the architecture `arch`. */
static bool platform_has_arch(const char *platform, const char *arch)
{
	const char *after_os = sw_skip_prefix(platform, "linux/");
	const char *after_arch = sw_skip_prefix(after_os != NULL ? after_os : platform, arch);

	return after_arch != NULL && (*after_arch == 0 || *after_arch == '/');
}

void check_requested_platform(struct request *r)
{
	const char *requested = request_param(r, "platform");
	const Pb__InfoReply *host_info = *requested != 0 && !sw_streq(requested, "linux")
						 ? await_host_info(r, /* with_description */ true)
						 : NULL;

	if (host_info != NULL &&
	    !platform_has_arch(requested, host_info->description->platform->arch))
		sw_fail(&r->err, SW_EUNSUPP,
			"platform %.40s is not supported: this node can only run images for "
			"linux/%s",
			requested, host_info->description->platform->arch);
}

/* POST /images/create serves both `docker pull` and, with `fromSrc`, `docker import`. */
void registry_pull(struct request *r)
{
	if (*request_param(r, "fromSrc") != 0)
		images_load(r);
	else
		pull_image(r);
}

static void push_on_message(struct request *r, const ProtobufCMessage *m)
{
	const Pb__ImageProgress *p = (const Pb__ImageProgress *)m;
	const char *tag = request_param(r, "tag");

	if (p->image == NULL) {
		send_status_line(r, p->line, "");
		return;
	}
	reply_line(r, json_pack("{s{}s{ssss}}", "progressDetail", "aux", "Tag",
				*tag != 0 ? tag : "latest", "Digest", p->image->digest));
}

void registry_push(struct request *r)
{
	static const struct request_callbacks callbacks = {.on_message = push_on_message};
	sw_autofree char *name = image_name_with_tag(r, r->name_from_url),
			 *auth = request_get_registry_auth(r);
	sw_autojson json_t *image = find_image(r, name);
	Pb__ImagePushRequest req = PB__IMAGE_PUSH_REQUEST__INIT;

	if (image == NULL)
		return;
	req.reference = name;
	req.auth = auth;
	reply_begin(r, REPLY_PROGRESS);
	stream_open(r, &callbacks, METHOD_ImagePush, &req);
}
