/** Recognizes the common databases and brokers by their images, for diagnoses. */
#pragma once

#include "proto/types.pb-c.h"

#include <stdbool.h>

/** The texts are lists of words, with spaces between them. */
struct known_server {
	const char *images;
	const char *clients;         /* what a variable's name or a URL's scheme calls it */
	const char *prefixes;        /* of the variables that give it a user and a password */
	const char *first_variables; /* those that it reads only while it has no data */
	uint32_t port;
	const char *data_dir; /* of a database's official image, or NULL */
};

/** Returns NULL if the container is none of them. */
const struct known_server *known_server_find(const Pb__ContainerSpec *c);
/** Returns the folder that PGDATA, --datadir or --dbpath gives a database, or NULL. The caller frees it. */
char *known_server_find_moved_data(const Pb__ContainerSpec *c);
/** Returns where the image's server keeps its files, unless they are moved or that is not known. */
const char *known_server_find_usual_data(const Pb__ContainerSpec *c);
/** Whether the image is one of Docker Hub's library, whose paths and settings are known. */
bool known_server_is_official(const Pb__ContainerSpec *c);
