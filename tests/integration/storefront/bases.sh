# Uses Debian packages to prepare the base images for the sample multi-stage Dockerfile in this directory.
# Before you source this file, set `repo_dir` to the root of the repository and source deploy/lib/images.sh.
# shellcheck shell=bash

make_base_context() { # DIR TAR: creates the build context for an image with TAR as its root file system
	mkdir -p "$1"
	ln "$2" "$1/rootfs.tar" 2>/dev/null || cp "$2" "$1/rootfs.tar"
	printf 'FROM scratch\nADD rootfs.tar /\nENV PATH=/usr/local/bin:/usr/bin:/bin:/usr/sbin:/sbin\nCMD ["/bin/sh"]\n' >"$1/Dockerfile"
}

# prepare_base_image_contexts DIR: creates build contexts for the base images "node" (Node.js), "cc" (a C compiler) and
# "small" (a minimal root file system). The packages are cached, so they are fetched only once.
prepare_base_image_contexts() {
	local cache_dir=$repo_dir/build/lab-bases
	make_debian_tar "$cache_dir/node.tar" npm dash coreutils &&
		make_debian_tar "$cache_dir/cc.tar" gcc libc6-dev make dash coreutils || return 1
	make_base_context "$1/node" "$cache_dir/node.tar"
	make_base_context "$1/cc" "$cache_dir/cc.tar"
	make_base_rootfs "$1/small-root"
	tar -C "$1/small-root" --sort=name --mtime=@0 -cf "$1/small.tar" .
	make_base_context "$1/small" "$1/small.tar"
}
