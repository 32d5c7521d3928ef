# Installing swarmctl on a laptop, without root. The caller has `say`, `die` and `has`, and sets data_dir and client_dir.
# shellcheck shell=sh disable=SC2154

check_client_system() {
	system=$(uname -s)
	case $system in
	Darwin) has brew || die "swarmctl for a Mac is built with Homebrew: install that from https://brew.sh, and try again" ;;
	Linux) check_linux ;;
	*) die "swarmctl does not run on $system. On Windows, run this command in WSL" ;;
	esac
}

check_linux() {
	case $(uname -m) in
	x86_64) own_arch=amd64 ;;
	aarch64) own_arch=arm64 ;;
	*) die "swarmctl needs an amd64 or arm64 processor, and this machine has $(uname -m)" ;;
	esac
	glibc=$(getconf GNU_LIBC_VERSION 2>/dev/null) || glibc='no glibc'
	case $glibc in
	'glibc 2.3'[4-9]* | 'glibc 2.'[4-9][0-9]*) ;;
	*) die "swarmctl needs glibc 2.34 or later, as in Ubuntu 22.04, and this machine has $glibc" ;;
	esac
}

unpack_client() {
	archive=$release_dir/swarm_${version}_linux_$own_arch.tar.gz
	if ! has gzip; then
		await_build
		replace_with_download "$client_dir" send_client "$version" "$own_arch"
		return
	fi
	tree=$work_dir/swarm_${version}_linux_$own_arch/usr
	tar -xomzf "$archive" -C "$work_dir"
	rm -rf "$client_dir.new"
	mkdir -p "$client_dir.new"
	mv "$tree/libexec/swarm-node/swarmctl" "$tree/libexec/swarm-node/lib" "$tree/share/licenses" "$client_dir.new"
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
	for older in "$data_dir"/client-*; do [ "$older" = "$client_dir" ] || rm -rf "$older"; done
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
