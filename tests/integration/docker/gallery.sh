# Makes $work_dir/image.tar, with a PostgreSQL server and a writer that adds and deletes both rows and files.
# Whenever the writer starts, it adds a line to $verdicts that counts the rows without a file. Source this after lib.sh.
# shellcheck shell=bash
# shellcheck disable=SC2034,SC2154 # the directories are set by tests/integration/lib.sh and postgres.sh

# shellcheck source=tests/integration/docker/postgres.sh
. "$integration_dir/docker/postgres.sh"
. "$repo_dir/deploy/lib/images.sh"
unpack_postgresql || { echo "skipped: PostgreSQL's packages can't be fetched"; exit 77; }

image=$work_dir/image verdicts=$work_dir/outside/verdicts
make_base_rootfs "$image"
copy_pg_server "$image"
install /dev/stdin "$image/bin/server" <<'SH'
#!/bin/sh -e
if [ ! -d "$PGDATA" ]; then
	initdb --no-sync --auth=trust
	echo 'host all all all trust' >>"$PGDATA/pg_hba.conf"
	echo 'CREATE TABLE uploads (id int)' | postgres --single postgres
fi
exec postgres -c listen_addresses='*'
SH
# A row never exists without its file: the file is written first, and deleted last.
install /dev/stdin "$image/bin/writer" <<'SH'
#!/bin/sh -e
rows=$(psql -At -c 'SELECT id FROM uploads ORDER BY id')
id=0 n_rows=0 n_broken=0
for id in $rows; do
	n_rows=$((n_rows + 1))
	[ -s "/uploads/$id" ] || n_broken=$((n_broken + 1))
done
echo "$n_rows rows, $n_broken without a file" >>/outside/verdicts
rm -f /tmp/queries /tmp/answers # from an earlier start of this container
mkfifo /tmp/queries /tmp/answers
psql -qAt -v ON_ERROR_STOP=1 </tmp/queries >/tmp/answers &
exec 3>/tmp/queries 4</tmp/answers
query() { echo "$1; SELECT 1;" >&3 && read -r _ <&4; }
while :; do
	id=$((id + 1))
	echo "upload $id" >"/uploads/$id"
	query "INSERT INTO uploads VALUES ($id)"
	query "DELETE FROM uploads WHERE id <= $id - 50"
	rm -f "/uploads/$((id - 50))"
	usleep 2000
done
SH
tar -C "$image" -cf "$work_dir/image.tar" .

has_written() { [ "$(laptop exec gallery_web ls /uploads | wc -l)" -ge 50 ]; }
has_verdicts() { [ "$(wc -l <"$verdicts")" = "$1" ]; }
last_verdict() { tail -n 1 "$verdicts"; }
lists_uploads() { laptop stack data gallery | grep -q uploads; }
