# Builds debian:12, the base image of the test applications, using this host's apt mirror and options.
# The image is cached in build/apps. Before sourcing this file, set $repo_dir to the root of the repository.
# shellcheck shell=bash

base_image=$repo_dir/build/apps/debian.tar

make_base_image() {
	local directory=${base_image%/*}
	"$repo_dir/deploy/install-deps" apps || return 1
	mkdir -p "$directory"
	exec 7>"$directory/lock" # a lock, so that concurrent tests build the image only once
	flock 7
	if [ ! -e "$base_image" ]; then
		flock "$repo_dir/deploy/packages.list" apt-get -qq update
		apt-get indextargets --format 'deb $(REPO_URI) $(RELEASE) $(COMPONENT)' 'Created-By: Packages' 'Origin: Debian' |
			awk '$3 ~ /^bookworm(-updates|-security)?$/' | sort -u >"$directory/sources"
		apt-config dump | grep '^Acquire::' >"$directory/apt.conf"
		mmdebstrap --quiet --variant=minbase --include=ca-certificates --aptopt="$directory/apt.conf" \
			--dpkgopt=force-unsafe-io --dpkgopt='path-exclude=/usr/share/man/*' --dpkgopt='path-exclude=/usr/share/doc/*' \
			bookworm "$directory/debian.part.tar" "$directory/sources" &&
			mv "$directory/debian.part.tar" "$base_image"
	fi
	exec 7>&-
	[ -e "$base_image" ]
}
