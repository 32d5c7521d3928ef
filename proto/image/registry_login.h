/**
 * A login for a registry is "user:password" in base64. The cluster stores each login under the name
 * of a host or, from format version 0.2 on, of a repository. The caller frees all results.
 */
#pragma once

#include "base/error.h"
#include "proto/types.pb-c.h"

/** With this user name, the password is an identity token: an OAuth refresh token. */
#define REGISTRY_IDENTITY_TOKEN_USER "<token>"
/** Docker Hub's name in config.json and for credential helpers. */
#define REGISTRY_DOCKER_HUB_SERVER "https://index.docker.io/v1/"

char *credentials_encode(const char *user, const char *password);
/** Returns the login's identity token, or NULL if it has a password. */
char *registry_login_identity_token(const char *login);

/** Returns the name of an image's repository: "docker.io/library/app" for "app:1". */
char *registry_login_repository(const char *image);
/** Returns a string vector of the names whose logins apply to an image, the best one first. */
char **registry_login_names(const char *image);
/** The same for all the images that a container needs. */
char **registry_login_names_of_container(const Pb__ContainerSpec *c);

/** Appends to *list, a string of logins to be tried in order. NULL is the empty list. */
void registry_logins_append(char **list, const char *login);
/** Returns the logins of such a list as a string vector. */
char **registry_logins_split(const char *list);
