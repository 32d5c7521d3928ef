#include "proto/image/registry_login.h"

#include "base/mem.h"
#include "base/portable.h"
#include "base/str.h"
#include "proto/container.h"
#include "proto/image_name.h"

char *credentials_encode(const char *user, const char *password)
{
	sw_autofree char *plain = sw_asprintf("%s:%s", user, password);
	char *auth = sw_base64(plain, strlen(plain));

	sw_wipe(plain, strlen(plain));
	return auth;
}

char *registry_login_identity_token(const char *login)
{
	static const char prefix[] = REGISTRY_IDENTITY_TOKEN_USER ":";
	size_t len = 0, prefix_len = strlen(prefix);
	sw_autofree char *plain = sw_unbase64(login, &len);
	char *token = NULL;

	if (plain == NULL)
		return NULL;
	if (len > prefix_len && memcmp(plain, prefix, prefix_len) == 0)
		token = sw_strndup(plain + prefix_len, len - prefix_len);
	sw_wipe(plain, len);
	return token;
}

char *registry_login_repository(const char *image)
{
	char *name = image_full_name(image);

	*strrchr(name, ':') = 0; /* a full name always has a tag */
	return name;
}

char **registry_login_names(const char *image)
{
	sw_autofree char *repository = registry_login_repository(image);
	sw_autofree char *host = image_registry_host(image);

	return sw_strv_add(sw_strv_add(NULL, repository), host);
}

char **registry_login_names_of_container(const Pb__ContainerSpec *c)
{
	char **all = registry_login_names(c->image);
	const char *image;

	for (size_t i = 1; (image = container_nth_image(c, i)) != NULL; i++) {
		sw_autostrv char **names = registry_login_names(image);

		for (char **name = names; *name != NULL; name++)
			all = sw_strv_add(all, *name);
	}
	return all;
}

void registry_logins_append(char **list, const char *login)
{
	sw_autofree char *old = *list;

	*list = old != NULL ? sw_asprintf("%s,%s", old, login) : sw_strdup(login);
}

char **registry_logins_split(const char *list)
{
	return sw_is_empty(list) ? NULL : sw_strv_split(list, ',');
}
