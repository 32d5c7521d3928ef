# Makes the files of `deploy/release --files`, which lib/published.sh downloads. The caller sets repo_dir and work_dir.
# shellcheck shell=bash disable=SC2154

# shellcheck source=deploy/lib/published.sh
. "${BASH_SOURCE[0]%/*}/published.sh"

# Sets `commit` and `version`. Users match a release by its commit, so the files must be made of nothing else.
identify_release() { # DIR
	local earlier
	commit=$(git -C "$repo_dir" rev-parse HEAD) || die "$repo_dir is not a clone, so there is no commit to release"
	git -C "$repo_dir" diff --quiet HEAD -- || die "this clone has uncommitted changes. Commit them, or run \"git stash\""
	version=$(release_version "$repo_dir")
	[ -n "$(ls -A "$1" 2>/dev/null)" ] || return 0
	earlier=$(listed_value "$1/SHA256SUMS" commit 2>/dev/null) || earlier=
	[ "$earlier" = "$commit" ] || die "$1 has files that are not of this commit's release. Name an empty directory"
}

refuse_foreign_file() { # FILE
	[ -f "$1" ] || die "$1 is not a file"
	case ${1##*/} in
	*[!A-Za-z0-9._-]*) die "$1: a forge would rename this file. Use only letters, digits, \".\", \"_\" and \"-\"" ;;
	*_"$version"_*.deb | *_"$version"_*.tar.gz | *-"$version"-*.rpm) ;;
	*) die "$1 is not a package or an archive of version $version" ;;
	esac
}

# The names of Debian's source files have characters that a forge would change, so they go into one archive.
collect_sources() { # DIR NODE-ARCHIVE
	local name=bundled-sources_$version
	[[ -d $work_dir/$name || ! -e $1/$name.tar ]] || tar -xf "$1/$name.tar" -C "$work_dir"
	say "downloading the sources of the GPL and LGPL parts of ${2##*/}"
	"$repo_dir/deploy/archive/sources" "$2" "$work_dir/$name"
	tar -cf "$work_dir/new/$name.tar" -C "$work_dir" --sort=name --owner=0 --group=0 "$name"
}

print_release_list() ( # FILE...
	echo "# commit $commit"
	echo "# version $version"
	for file; do echo "# size $(print_size "$file") ${file##*/}"; done
	for file; do echo "$(print_sha256 "$file")  ${file##*/}"; done
)

# Everything is prepared elsewhere, so that a step that fails leaves the directory as it was.
add_release_files() { # DIR PRIVATE FILE...
	local directory=$1 private=$2 new=$work_dir/new file listed=()
	shift 2
	for file; do
		refuse_foreign_file "$file"
		[ ! -e "$directory/${file##*/}" ] || cmp -s "$file" "$directory/${file##*/}" ||
			die "$directory/${file##*/} has already been released with different content. Name an empty directory"
	done
	install -D -m 644 -t "$new" "$@" "$repo_dir/deploy/install.sh"
	for file; do
		[[ ${file##*/} == swarm_*_linux_*.tar.gz ]] || continue
		sh "$repo_dir/deploy/archive/client" "$file" "$new"
		[ -n "$private" ] || collect_sources "$directory" "$file"
	done
	mkdir -p "$directory"
	mv "$new"/* "$directory/"
	for file in "$directory"/*; do [ "${file##*/}" = SHA256SUMS ] || listed+=("$file"); done
	print_release_list "${listed[@]}" >"$work_dir/SHA256SUMS"
	mv "$work_dir/SHA256SUMS" "$directory/"
	say "$directory has the files of release $version, of commit ${commit:0:12}"
}
