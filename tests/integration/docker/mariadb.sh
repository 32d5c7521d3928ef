# Puts MariaDB from Debian's packages into a root file system, without installing it. Needs $repo_dir.
# shellcheck shell=bash

mariadb_dir=${repo_dir:?}/build/lab-mariadb

unpack_mariadb() (
	mkdir -p "${mariadb_dir%/*}"
	exec 7>"$mariadb_dir.lock" # concurrent tests share the directory
	flock 7
	[ -e "$mariadb_dir/done" ] && return
	rm -rf "$mariadb_dir"
	mkdir -p "$mariadb_dir"
	cd "$mariadb_dir" || return 1
	apt-get download -qq mariadb-server-core mariadb-client-core libaio1 liburing2 libnuma1 libedit2 libncurses6 2>/dev/null || return 1
	for deb in *.deb; do dpkg-deb -x "$deb" root || return 1; done
	touch "done"
)
copy_mariadb() { # ROOT: adds the server and the client, with their libraries
	local root=$1 from=$mariadb_dir/root program libs
	libs=$from/usr/lib/$(uname -m)-linux-gnu:$from/lib/$(uname -m)-linux-gnu
	for program in /usr/sbin/mariadbd /usr/bin/mariadb; do
		install -D -m 755 "$from$program" "$root$program"
		LD_LIBRARY_PATH=$libs copy_libraries "$root" "$from$program"
	done
}
