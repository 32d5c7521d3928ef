# Builds the busybox, nginx and redis images from Debian's packages, for use in the test lab's registry.
# shellcheck shell=bash

# copy_libraries ROOT PROGRAM: copies the libraries that the program loads into ROOT. An image has no ld.so.conf, so one
# that this host finds elsewhere, such as a newer compiler's, goes to /usr/lib.
copy_libraries() {
	local lib target
	for lib in $(ldd "$2" 2>/dev/null | grep -o '/[^ ]*'); do
		case $lib in /lib* | /usr/lib*) target=$lib ;; *) target=/usr/lib/${lib##*/} ;; esac
		[ -e "$1$target" ] || install -D -m 755 "$(readlink -f "$lib")" "$1$target"
	done
}

# copy_programs ROOT PROGRAM...: copies each program, and the libraries that it loads, into ROOT.
copy_programs() {
	local root=$1 program
	shift
	for program; do
		install -D -m 755 "$program" "$root$program"
		copy_libraries "$root" "$program"
	done
}

# make_base_rootfs ROOT: installs busybox with its applet links, and creates the standard users and directories.
make_base_rootfs() {
	local root=$1 name
	mkdir -p "$root"/{bin,etc,tmp,var/run,run,root,dev,proc,sys,usr/bin,usr/sbin,home}
	chmod 1777 "$root/tmp"
	install -m 755 /bin/busybox "$root/bin/busybox"
	for name in $(/bin/busybox --list); do
		[ "$name" = busybox ] || ln -sf busybox "$root/bin/$name"
	done
	printf 'root:x:0:0:root:/root:/bin/sh\ndaemon:x:1:1:daemon:/:/bin/false\nnobody:x:65534:65534:nobody:/:/bin/false\nwww-data:x:33:33:www-data:/var/www:/bin/false\nredis:x:999:999:redis:/data:/bin/false\n' >"$root/etc/passwd"
	printf 'root:x:0:\ndaemon:x:1:\nnogroup:x:65534:\nwww-data:x:33:\nredis:x:999:\n' >"$root/etc/group"
}

# make_image LAYOUT NAME ROOT OPTION...: builds a single-layer image from the directory ROOT, and stores it
# in the OCI layout LAYOUT. The options are passed to `umoci config`.
make_image() {
	local layout=$1 name=$2 root=$3 bundle
	shift 3
	bundle=$(mktemp -d)
	umoci new --image "$layout:$name"
	umoci unpack --image "$layout:$name" "$bundle/b" >/dev/null 2>&1
	cp -a "$root/." "$bundle/b/rootfs/"
	umoci repack --image "$layout:$name" "$bundle/b" >/dev/null 2>&1
	umoci config --image "$layout:$name" "$@"
	rm -rf "$bundle"
}

# make_nginx_rootfs ROOT: like make_base_rootfs, but also adds nginx with a default site.
make_nginx_rootfs() {
	local root=$1
	make_base_rootfs "$root"
	copy_programs "$root" /usr/sbin/nginx
	mkdir -p "$root"/etc/nginx/conf.d "$root"/usr/share/nginx/html "$root"/var/{log/nginx,lib/nginx/body,cache/nginx,www}
	cp /etc/nginx/mime.types "$root/etc/nginx/"
	ln -sf /dev/stdout "$root/var/log/nginx/access.log"
	ln -sf /dev/stderr "$root/var/log/nginx/error.log"
	cat >"$root/etc/nginx/nginx.conf" <<'CONF'
user www-data;
worker_processes 1;
pid /run/nginx.pid;
error_log /var/log/nginx/error.log notice;
events { worker_connections 512; }
http {
	include /etc/nginx/mime.types;
	access_log /var/log/nginx/access.log;
	include /etc/nginx/conf.d/*.conf;
}
CONF
	cat >"$root/etc/nginx/conf.d/default.conf" <<'CONF'
server {
	listen 80;
	location / { root /usr/share/nginx/html; index index.html; }
}
CONF
	echo '<h1>Welcome to nginx!</h1>' >"$root/usr/share/nginx/html/index.html"
}

# add_blob LAYOUT MEDIA-TYPE: stores standard input in the layout, and prints its descriptor.
add_blob() {
	local hex
	cat >"$1/blob"
	read -r hex _ < <(sha256sum "$1/blob")
	printf '{"mediaType":"%s","digest":"sha256:%s","size":%d}' "$2" "$hex" "$(stat -c %s "$1/blob")"
	mv "$1/blob" "$1/blobs/sha256/$hex"
}

# add_manifest LAYOUT PLATFORM LAYER: stores an image with one uncompressed layer, and prints its entry for an index.
# PLATFORM and LAYER are JSON.
add_manifest() {
	local oci=application/vnd.oci.image config
	config=$(jq -cn "$2 + {config: {}, rootfs: {type: \"layers\", diff_ids: [$3.digest]}}" |
		add_blob "$1" $oci.config.v1+json)
	echo "{\"schemaVersion\":2,\"mediaType\":\"$oci.manifest.v1+json\",\"config\":$config,\"layers\":[$3]}" |
		add_blob "$1" $oci.manifest.v1+json | jq -c ".platform = $2"
}

# make_index LAYOUT NAME [ARCH...]: turns the image NAME into an index like those of official images. The index lists an
# empty image for each ARCH, and then the real one. Each is followed by its attestation.
make_index() {
	local layout=$1 oci=application/vnd.oci.image images=() entries=() arch layer image digest index
	local named=".manifests[] | select(.annotations[\"org.opencontainers.image.ref.name\"] == \"$2\")"
	for arch in "${@:3}"; do
		layer=$(head -c 1024 /dev/zero | add_blob "$layout" $oci.layer.v1.tar)
		images+=("$(add_manifest "$layout" "{\"os\":\"linux\",\"architecture\":\"$arch\"}" "$layer")")
	done
	arch=$(skopeo inspect --config "oci:$layout:$2" | jq .architecture)
	images+=("$(jq -c "$named | del(.annotations) | .platform = {os: \"linux\", architecture: $arch}" "$layout/index.json")")
	for image in "${images[@]}"; do
		digest=$(jq .digest <<<"$image")
		layer=$(jq -c '{_type: "https://in-toto.io/Statement/v0.1", subject: [{digest: {sha256: .[7:]}}]}' <<<"$digest" |
			add_blob "$layout" application/vnd.in-toto+json)
		entries+=("$image" "$(add_manifest "$layout" '{"os":"unknown","architecture":"unknown"}' "$layer" |
			jq -c --argjson digest "$digest" \
				'.annotations = {"vnd.docker.reference.type": "attestation-manifest", "vnd.docker.reference.digest": $digest}')")
	done
	index=$(jq -cs "{schemaVersion: 2, mediaType: \"$oci.index.v1+json\", manifests: .}" <<<"${entries[*]}" |
		add_blob "$layout" $oci.index.v1+json)
	jq -c "($named) += $index" "$layout/index.json" >"$layout/index.new" && mv "$layout/index.new" "$layout/index.json"
}

# make_images LAYOUT: builds all images, unless this version of this file has already built them.
make_images() {
	local layout=$1 work_dir name recipe
	recipe=$(cksum <"${BASH_SOURCE[0]}")
	[ "$(cat "$layout/.done" 2>/dev/null)" = "$recipe" ] && return
	rm -rf "$layout"
	umoci init --layout "$layout"
	work_dir=$(mktemp -d)

	make_base_rootfs "$work_dir/busybox"
	make_image "$layout" busybox "$work_dir/busybox" --config.cmd sh --config.env PATH=/bin:/usr/bin:/sbin:/usr/sbin

	make_nginx_rootfs "$work_dir/nginx"
	make_image "$layout" nginx "$work_dir/nginx" --config.cmd nginx --config.cmd -g --config.cmd 'daemon off;' \
		--config.env PATH=/bin:/usr/bin:/sbin:/usr/sbin --config.exposedports 80/tcp --config.stopsignal SIGQUIT

	make_base_rootfs "$work_dir/redis"
	copy_programs "$work_dir/redis" /usr/bin/redis-server /usr/bin/redis-cli
	mkdir -p "$work_dir/redis/data"
	chown 999:999 "$work_dir/redis/data"
	make_image "$layout" redis "$work_dir/redis" --config.cmd redis-server \
		--config.cmd --bind --config.cmd 0.0.0.0 \
		--config.cmd --protected-mode --config.cmd no --config.workingdir /data --config.volume /data \
		--config.env PATH=/bin:/usr/bin:/sbin:/usr/sbin --config.exposedports 6379/tcp --config.user 999:999
	rm -rf "$work_dir"
	for name in busybox nginx redis; do
		make_index "$layout" $name mips64le
	done
	echo "$recipe" >"$layout/.done"
}

# make_debian_tar TAR PACKAGE...: builds a root file system from Debian packages and their dependencies.
# The packages are unpacked but not configured. Does nothing if TAR already exists.
make_debian_tar() {
	local tar=$1 packages
	shift
	[ -e "$tar" ] && return
	mkdir -p "$(dirname "$tar")"
	packages=$(IFS=,; echo "$*")
	mmdebstrap --quiet --format=tar --variant=extract --include="$packages" \
		--customize-hook='rm -rf "$1"/usr/share/doc "$1"/usr/share/man "$1"/usr/share/locale "$1"/var/log/*' \
		bookworm "$tar.part" && mv "$tar.part" "$tar"
}
