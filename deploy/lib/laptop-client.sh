# Installing swarmctl on a laptop, without root. The caller has `say`, `die` and `has`, and sets data_dir and client_dir.
# shellcheck shell=sh disable=SC2154,SC2034

find_client_system() {
	system=$(uname -s)
	case $system in Darwin | Linux) ;; *) die "swarmctl does not run on $system. On Windows, run this command in WSL" ;; esac
}

# Sets own_arch, and `platform` as in the names of a release's files. If no release has a client for this machine, sets
# why_no_client and fails.
find_client_platform() {
	case $(uname -m) in
	x86_64) own_arch=amd64 ;;
	aarch64 | arm64) own_arch=arm64 ;;
	*) why_no_client="a released swarmctl needs an amd64 or arm64 processor, and this machine has $(uname -m)" && return 1 ;;
	esac
	if [ "$system" = Darwin ]; then
		platform=darwin_$own_arch
		return
	fi
	platform=linux_$own_arch
	glibc=$(getconf GNU_LIBC_VERSION 2>/dev/null) || glibc='no glibc'
	case $glibc in
	'glibc 2.3'[4-9]* | 'glibc 2.'[4-9][0-9]*) ;;
	*) why_no_client="a released swarmctl needs glibc 2.34 or later, as in Ubuntu 22.04, and this machine has $glibc" && return 1 ;;
	esac
}

check_client_system() {
	find_client_system
	find_client_platform || die "$why_no_client"
	[ "$system" != Darwin ] || has brew ||
		die "swarmctl for a Mac needs Homebrew's libraries: install Homebrew from https://brew.sh, and try again"
}

# move_client_files TREE DIR: the tree is an unpacked archive, of a node or of the client.
move_client_files() {
	if [ -d "$1/usr" ]; then
		mv "$1/usr/libexec/swarm-node/swarmctl" "$1/usr/libexec/swarm-node/lib" "$1/usr/share/licenses" "$2"
	else
		[ -f "$1/swarmctl" ] && mv "$1"/* "$2"
	fi
}

unpack_client() {
	archive=$release_dir/swarm_${version}_linux_$own_arch.tar.gz
	if ! has gzip; then
		await_build
		replace_with_download "$client_dir" send_client "$version" "$own_arch"
		return
	fi
	tar -xomzf "$archive" -C "$work_dir"
	rm -rf "$client_dir.new"
	mkdir -p "$client_dir.new"
	move_client_files "$work_dir/swarm_${version}_linux_$own_arch" "$client_dir.new"
	rm -rf "$client_dir" # what an interrupted deploy/client has left
	mv "$client_dir.new" "$client_dir"
}

# Takes a directory that is on the PATH already, if there is one, so that the next command works at once.
choose_bin_dir() {
	for bin_dir in "$HOME/.local/bin" "$HOME/bin" /opt/homebrew/bin /usr/local/bin; do
		case :$PATH: in *":$bin_dir:"*) ;; *) continue ;; esac
		# A swarmctl that is not our link belongs to somebody else.
		[ -L "$bin_dir/swarmctl" ] || [ ! -e "$bin_dir/swarmctl" ] || continue
		mkdir -p "$bin_dir" 2>/dev/null && [ -w "$bin_dir" ] && return
	done
	bin_dir=$HOME/.local/bin
	[ -L "$bin_dir/swarmctl" ] || [ ! -e "$bin_dir/swarmctl" ] || bin_dir=$data_dir/bin
	mkdir -p "$bin_dir"
}

link_client() {
	"$client_dir/swarmctl" --version >/dev/null || die "$client_dir/swarmctl does not run on this machine"
	choose_bin_dir
	ln -sf "$client_dir/swarmctl" "$bin_dir/swarmctl"
	for older in "$data_dir"/client-*; do
		[ "$older" != "$client_dir" ] || continue
		# An earlier run, with another PATH, may have put its link elsewhere.
		for link in "$HOME/.local/bin/swarmctl" "$HOME/bin/swarmctl" /opt/homebrew/bin/swarmctl /usr/local/bin/swarmctl; do
			# shellcheck disable=SC3013 # dash, bash and busybox all have -ef
			if [ -L "$link" ] && [ "$link" -ef "$older/swarmctl" ]; then ln -sf "$client_dir/swarmctl" "$link" || true; fi
		done
		rm -rf "$older"
	done
	say "swarmctl is installed as $bin_dir/swarmctl"
}

advise_on_path() {
	found=$(command -v swarmctl) || found=
	[ "$found" != "$bin_dir/swarmctl" ] || return 0
	[ -z "$found" ] || printf '\nAnother swarmctl, %s, comes first on your PATH.' "$found"
	printf '\nSo that your shell finds swarmctl, run this now, and add it to your shell'\''s startup file:\n\n'
	# shellcheck disable=SC2016
	printf '    export PATH="%s:$PATH"\n' "$bin_dir"
}
