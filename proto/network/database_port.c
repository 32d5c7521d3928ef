#include "proto/network/database_port.h"

#include "base/mem.h"

const char *database_name_of_port(uint32_t port)
{
	static const struct {
		uint32_t port;
		const char *name;
	} databases[] = {
		{1433, "SQL Server"},   {1521, "Oracle"},        {2379, "etcd"},
		{3306, "MySQL"},        {5432, "PostgreSQL"},    {5984, "CouchDB"},
		{6379, "Redis"},        {7687, "Neo4j"},         {8086, "InfluxDB"},
		{9042, "Cassandra"},    {9200, "Elasticsearch"}, {11211, "Memcached"},
		{26257, "CockroachDB"}, {27017, "MongoDB"},
	};

	for (size_t i = 0; i < SW_COUNT(databases); i++)
		if (databases[i].port == port)
			return databases[i].name;
	return NULL;
}
