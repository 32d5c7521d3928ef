/* `login` saves registry credentials in Docker's configuration file, and `logout` removes them. */
#include "cli/cmd/cmd.h"

#include "base/mem.h"
#include "base/portable.h"
#include "base/str.h"
#include "cli/image/registry_auth.h"
#include "cli/image/registry_share.h"
#include "cli/output/terminal.h"
#include "proto/image/registry_login.h"
#include "proto/image_name.h"
#include "proto/local.pb-c.h"
#include "proto/msg.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

static char *registry_from_args(const struct cli *cli)
{
	return image_host_from_registry_url(cli->n_args > 0 ? cli->args[0] : "");
}

static int read_credentials(const struct cli *cli, char **ret_user, char **ret_password,
			    struct sw_error *err)
{
	const char *user = cli_option_value(cli, "username"),
		   *password = cli_option_value(cli, "password");
	bool password_on_stdin = cli_flag_is_on(cli, "password-stdin");
	int rc = 0;

	*ret_user = sw_is_empty(user) ? NULL : sw_strdup(user);
	*ret_password = sw_is_empty(password) ? NULL : sw_strdup(password);
	if (password_on_stdin && (*ret_user == NULL || *ret_password != NULL))
		return sw_fail(err, SW_EINVAL,
			       "--password-stdin requires --username, "
			       "and can't be combined with --password");
	if (!password_on_stdin && !isatty(STDIN_FILENO) &&
	    (*ret_user == NULL || *ret_password == NULL))
		return sw_fail(err, SW_EINVAL,
			       "no terminal to prompt on: use --username USER --password-stdin");
	if (*ret_user == NULL)
		rc = terminal_prompt("username", /* is_secret */ false, ret_user, err);
	if (rc == 0 && *ret_password == NULL)
		rc = terminal_prompt("password", /* is_secret */ true, ret_password, err);
	if (rc == 0 && strchr(*ret_user, ':') != NULL)
		rc = sw_fail(err, SW_EINVAL, "user name \"%s\" contains a colon", *ret_user);
	return rc;
}

static void wipe_and_free(char *s)
{
	if (s != NULL)
		sw_wipe(s, strlen(s));
	free(s);
}

/*
 * Asks the agent to check the credentials with the registry. Fails only if the registry rejects
 * them. Other errors are ignored, because this host may have no agent, or the registry may be
 * reachable only from other nodes.
 */
static int verify_credentials(struct cli *cli, char *registry, char *encoded_credentials,
			      bool *ret_verified, struct sw_error *err)
{
	Pb__RegistryCheckRequest request = PB__REGISTRY_CHECK_REQUEST__INIT;
	sw_automsg Pb__Empty *reply = NULL;
	struct client *c;
	int rc = cli_get_client(cli, &c, err);

	request.host = registry;
	request.auth = encoded_credentials;
	if (rc == 0)
		rc = client_call(c, METHOD_RegistryCheck, &request.base, &reply, err);
	*ret_verified = rc == 0;
	return rc == SW_EAUTH ? rc : 0;
}

int cmd_login(struct cli *cli, struct sw_error *err)
{
	sw_autofree char *registry = registry_from_args(cli);
	char *user, *password, *encoded_credentials = NULL;
	bool verified = false;
	struct client *c;
	int rc = read_credentials(cli, &user, &password, err);

	if (rc == 0) {
		encoded_credentials = credentials_encode(user, password);
		rc = verify_credentials(cli, registry, encoded_credentials, &verified, err);
	}
	if (rc == 0)
		rc = registry_auth_save(registry, user, password, err);
	if (rc == 0 && cli_flag_is_on(cli, "cluster"))
		rc = cli_get_client(cli, &c, err)
			     ?: registry_send_credentials_to_cluster(c, registry, err);
	if (rc == 0 && verified)
		puts("Login Succeeded");
	else if (rc == 0)
		printf("Saved the credentials for %s, but could not verify them from this host\n",
		       registry);
	free(user);
	wipe_and_free(password);
	wipe_and_free(encoded_credentials);
	return rc;
}

int cmd_logout(struct cli *cli, struct sw_error *err)
{
	sw_autofree char *registry = registry_from_args(cli);
	Pb__Ref request = PB__REF__INIT;
	Pb__IdReply *r = NULL;
	struct client *c;
	int rc = registry_auth_remove(registry, err);

	if ((rc == 0 || rc == SW_ENOTFOUND) && cli_flag_is_on(cli, "cluster")) {
		request.ref = registry;
		rc = cli_get_client(cli, &c, err);
		if (rc == 0)
			rc = client_call(c, METHOD_RegistryRemove, &request.base, &r, err);
		msg_free(r != NULL ? &r->base : NULL);
	}
	if (rc == 0)
		printf("Removed credentials for %s\n", registry);
	return rc;
}
