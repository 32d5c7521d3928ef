# Puts PostgreSQL from Debian's packages into a root file system, without installing it. Needs $repo_dir.
# shellcheck shell=bash

debs_dir=${repo_dir:?}/build/lab-debs
pg_dir=/usr/lib/postgresql/15

unpack_postgresql() (
	mkdir -p "${debs_dir%/*}"
	exec 7>"$debs_dir.lock" # concurrent tests share the directory
	flock 7
	[ -e "$debs_dir/done" ] && return
	rm -rf "$debs_dir"
	mkdir -p "$debs_dir"
	(cd "$debs_dir" && apt-get download -qq postgresql-15 postgresql-client-15 2>/dev/null) || return 1
	for deb in "$debs_dir"/*.deb; do dpkg-deb -x "$deb" "$debs_dir/root" || return 1; done
	touch "$debs_dir/done"
)
# copy_pg_programs ROOT NAME...: copies these PostgreSQL programs and their libraries into the directory ROOT
copy_pg_programs() {
	local root=$1 name
	shift
	mkdir -p "$root$pg_dir/bin"
	for name; do
		cp "$debs_dir/root$pg_dir/bin/$name" "$root$pg_dir/bin/"
		copy_libraries "$root" "$debs_dir/root$pg_dir/bin/$name"
	done
}
copy_pg_server() { # ROOT: adds the server, its user and its directories
	local root=$1
	copy_pg_programs "$root" postgres initdb pg_ctl psql createdb
	mkdir -p "$root$pg_dir/lib" "$root/usr/share/postgresql" \
		"$root/var/lib/postgresql/data" "$root/var/run/postgresql"
	cp "$debs_dir/root$pg_dir/lib/"{plpgsql,dict_snowball}.so "$root$pg_dir/lib/"
	cp -r "$debs_dir/root/usr/share/postgresql/15" "$root/usr/share/postgresql/"
	echo 'postgres:x:70:70:postgres:/var/lib/postgresql:/bin/sh' >>"$root/etc/passwd"
	echo 'postgres:x:70:' >>"$root/etc/group"
	chown -R 70:70 "$root/var/lib/postgresql" "$root/var/run/postgresql"
}
