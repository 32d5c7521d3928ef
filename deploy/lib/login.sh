# Logging in to a server from a laptop. The caller has `die`, and sets destination, ssh_command and work_dir.
# shellcheck shell=sh disable=SC2154

parse_destination() {
	destination=${destination#ssh://}
	case $destination in '' | -* | *[[:space:]/]*) die "expected [USER@]HOST[:PORT], not \"$destination\"" ;; esac
	login=$destination port=
	case $destination in
	*\]:*) login=${destination%:*} port=${destination##*:} ;;
	*:*:*) ;; # an IPv6 address
	*:*) login=${destination%:*} port=${destination##*:} ;;
	esac
	case $port in *[!0-9]*) die "expected [USER@]HOST[:PORT], not \"$destination\"" ;; esac
	case $login in *\[*\]) login=${login%%\[*}${login#*\[} && login=${login%\]} ;; esac
}

# Other programs may not be able to share a login. Windows' ssh.exe fails if it is asked to.
can_share_login() { # SSH-COMMAND
	eval "set -- $1"
	[ "${1##*/}" = ssh ]
}

# Shares one login if it can, so that a password or a passphrase is asked for only once.
run_ssh() { # ARGUMENT...
	if can_share_login "${ssh_command:-ssh}"; then
		set -- -o ControlMaster=auto -o ControlPersist=60 -o "ControlPath=$work_dir/login" "$@"
	fi
	set -- -o ConnectTimeout=30 -o ServerAliveInterval=10 -o RequestTTY=no -o RemoteCommand=none -o Compression=yes \
		${port:+-p "$port"} "$@"
	eval "${ssh_command:-ssh}" '"$@"'
}
