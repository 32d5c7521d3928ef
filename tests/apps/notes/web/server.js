// The notes application's web service. It receives rows and files from tests/apps/client.py and stores them in
// PostgreSQL.
'use strict';
const fs = require('fs');
const http = require('http');
const { Pool } = require('pg');

const VERSION = 'version 1'; // the test changes this to trigger an update
const pool = new Pool({ password: fs.readFileSync('/run/secrets/db_password', 'utf8'), connectionTimeoutMillis: 5000 });
pool.on('error', (e) => console.error('a connection to the database ended:', e.message));

const routes = {
	'GET /version': async () => [200, VERSION],
	'GET /rows': async () => [200, (await pool.query('SELECT text FROM notes')).rows.map((r) => r.text).join('\n')],
	'POST /rows': async (name, body) => {
		await pool.query('INSERT INTO notes (text) VALUES ($1)', [body.toString()]);
		return [201, ''];
	},
	'GET /files': async (name) => {
		const { rows } = await pool.query('SELECT content FROM attachments WHERE name = $1', [name]);
		return rows.length ? [200, rows[0].content] : [404, ''];
	},
	'PUT /files': async (name, body) => {
		await pool.query('INSERT INTO attachments VALUES ($1, $2)', [name, body]);
		return [201, ''];
	},
};

const server = http.createServer(async (request, response) => {
	const [, resource, name] = request.url.split('/');
	try {
		const chunks = [];
		for await (const chunk of request) chunks.push(chunk);
		const route = routes[`${request.method} /${resource}`];
		const [status, body] = route ? await route(name, Buffer.concat(chunks)) : [404, ''];
		response.writeHead(status).end(body);
	} catch (e) {
		console.error(request.method, request.url, e.message);
		response.writeHead(500).end(e.message);
	}
});

async function main() {
	// The lock keeps several replicas from creating the tables at the same time.
	await pool.query(`SELECT pg_advisory_xact_lock(1);
		CREATE TABLE IF NOT EXISTS notes (text text PRIMARY KEY, written timestamptz DEFAULT now());
		CREATE TABLE IF NOT EXISTS attachments (name text PRIMARY KEY, content bytea)`);
	server.listen(80);
}
process.on('SIGTERM', () => server.close(() => process.exit(0)));
main().catch((e) => { console.error(e.message); process.exit(1); });
