#include "proto/condition/known_servers.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/condition/spec_diagnoses.h"
#include "proto/image_name.h"

static const struct known_server servers[] = {
	{"postgres postgresql postgis pgvector pgvecto timescaledb",
	 "postgres postgresql pg pghost pgsql db dbhost database", "POSTGRES",
	 "POSTGRES_PASSWORD POSTGRES_USER POSTGRES_DB", 5432, "/var/lib/postgresql/data"},
	{"mysql mariadb percona", "mysql mariadb db dbhost database", "MYSQL MARIADB",
	 "MYSQL_ROOT_PASSWORD MYSQL_PASSWORD MYSQL_USER MYSQL_DATABASE MARIADB_ROOT_PASSWORD "
	 "MARIADB_PASSWORD MARIADB_USER MARIADB_DATABASE",
	 3306, "/var/lib/mysql"},
	{"mongo mongodb", "mongo mongodb db database", "MONGO_INITDB_ROOT",
	 "MONGO_INITDB_ROOT_PASSWORD MONGO_INITDB_ROOT_USERNAME", 27017, "/data/db"},
	{"redis valkey", "redis valkey", "", "", 6379},
	{"memcached", "memcached memcache", "", "", 11211},
	{"rabbitmq", "rabbitmq amqp", "RABBITMQ_DEFAULT",
	 "RABBITMQ_DEFAULT_PASS RABBITMQ_DEFAULT_USER", 5672},
	{"mosquitto", "mqtt mosquitto", "", "", 1883},
	{"elasticsearch opensearch", "elasticsearch opensearch", "", "ELASTIC_PASSWORD", 9200},
	{"influxdb", "influxdb influx", "",
	 "DOCKER_INFLUXDB_INIT_PASSWORD DOCKER_INFLUXDB_INIT_USERNAME "
	 "DOCKER_INFLUXDB_INIT_ADMIN_TOKEN",
	 8086},
	{"neo4j", "neo4j bolt", "", "NEO4J_AUTH", 7687},
	{"ollama", "ollama", "", "", 11434},
	{"grafana", "", "", "GF_SECURITY_ADMIN_PASSWORD GF_SECURITY_ADMIN_USER", 3000},
};

const struct known_server *known_server_find(const Pb__ContainerSpec *c)
{
	/* These are tools that are named after the server which they call. */
	if (image_has_word(c->image, "exporter express backup commander insight ui webui admin "
				     "client proxy dump s3"))
		return NULL;
	for (size_t i = 0; i < SW_COUNT(servers); i++)
		if (image_has_word(c->image, servers[i].images))
			return &servers[i];
	return NULL;
}

char *known_server_find_moved_data(const Pb__ContainerSpec *c)
{
	if (known_server_find(c) == NULL)
		return NULL;
	for (size_t i = 0; i < c->n_command; i++) {
		/* One word may be a whole command line for a shell. */
		const char *option =
			strstr(c->command[i], "--datadir") ?: strstr(c->command[i], "--dbpath");

		if (option == NULL)
			continue;
		const char *end = option + strcspn(option, "= ");
		const char *next_word = i + 1 < c->n_command ? c->command[i + 1] : "";
		const char *value = *end != 0 ? end + 1 : next_word;

		return sw_strndup(value, strcspn(value, " "));
	}
	return sw_strdup(spec_get_variable(c, "PGDATA"));
}

bool known_server_is_official(const Pb__ContainerSpec *c)
{
	sw_autofree char *full = image_full_name(c->image);
	const char *name = sw_skip_prefix(full, "docker.io/library/");

	/* An image that a project builds is named PROJECT-SERVICE. */
	return name != NULL && name[strcspn(name, "-_:")] == ':';
}

const char *known_server_find_usual_data(const Pb__ContainerSpec *c)
{
	const struct known_server *server = known_server_find(c);
	sw_autofree char *moved = known_server_find_moved_data(c);

	if (server == NULL || !known_server_is_official(c) || moved != NULL)
		return NULL;
	if (!image_has_word(c->image, "postgres"))
		return server->data_dir;
	/* Version 18 has moved it, and refuses to start with a volume at the former place. */
	sw_autofree char *full = image_full_name(c->image);
	const long major = strtol(strrchr(full, ':') + 1, NULL, 10);

	return major > 0 && major < 18 ? server->data_dir : NULL;
}
