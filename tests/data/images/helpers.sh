# shellcheck shell=sh
# Shell functions for the transcripts in this directory.
oci=application/vnd.oci.image
digest() { printf 'sha256:%.64s' "$(sha256sum "blobs/$1")"; }
descriptor() { printf '{"mediaType":"%s","digest":"%s","size":%s%s}' "$oci.$1" "$(digest "$2")" "$(wc -c <"blobs/$2")" "$3"; }

# layers NAME…: for each NAME, writes a layer to blobs/NAME.tar, and a compressed copy to blobs/NAME.gz.
# The layer has two files: one called NAME, and one called "top" that contains the layer's name.
layers() {
	for l; do
		mkdir -p "files/$l" && seq 99 >"files/$l/$l" && echo "$l" >"files/$l/top"
		tar cf "blobs/$l.tar" --sort=name --mtime=@86400 -C "files/$l" . && gzip <"blobs/$l.tar" >"blobs/$l.gz"
	done
}

# image NAME LAYER…: writes the configuration NAME.json and the manifest NAME.
# Any JSON members in $extra are added to the configuration.
image() {
	name=$1 list=
	shift
	for l; do list="$list,\"$(digest "$l.tar")\""; done
	echo "{\"author\":\"$name\",\"os\":\"linux\",\"architecture\":\"arm64\",${extra:-}\"rootfs\":{\"type\":\"layers\",\"diff_ids\":[${list#,}]}}" >"blobs/$name.json"
	manifest "$name" "$name" "$@"
}

# manifest NAME IMAGE LAYER…: writes the manifest NAME, which refers to IMAGE.json and the layers.
manifest() {
	name=$1 config=$2.json list=
	shift 2
	for l; do list="$list,$(descriptor layer.v1.tar+gzip "$l.gz")"; done
	echo "{\"schemaVersion\":2,\"config\":$(descriptor config.v1+json "$config"),\"layers\":[${list#,}]}" >"blobs/$name"
}

# index NAME ARCHITECTURE=MANIFEST…: writes the multi-platform index NAME.
index() {
	name=$1 list=
	shift
	for m; do list="$list,$(descriptor manifest.v1+json "${m#*=}" ",\"platform\":{\"os\":\"linux\",\"architecture\":\"${m%=*}\"}")"; done
	echo "{\"schemaVersion\":2,\"manifests\":[${list#,}]}" >"blobs/$name"
}

# oci_archive manifest|index NAME [BLOB REPLACEMENT]: writes an OCI archive to the file "in".
# If BLOB is given, the archive is corrupt: the content of REPLACEMENT is stored under the digest of BLOB.
oci_archive() {
	echo '{"imageLayoutVersion":"1.0.0"}' >oci-layout
	echo "{\"schemaVersion\":2,\"manifests\":[$(descriptor "$1.v1+json" "$2" ",\"annotations\":{\"org.opencontainers.image.ref.name\":\"$2:1\"}")]}" >index.json
	renames=$(sha256sum blobs/* | sed -E "\\,/$4\$,d; s,/$3\$,/$4,; "'s|(.*)  (.*)|s,^\2$,blobs/sha256/\1,;|' | tr -d '\n')
	tar cf in --transform="$renames" oci-layout index.json blobs
}

# docker_archive MANIFEST_JSON: writes a Docker archive to the file "in".
docker_archive() { echo "$1" >manifest.json && tar czf in manifest.json -C blobs .; }

# Prints the layers in the image store, the number of tar-split files, and any temporary files. A tar-split file holds
# the metadata needed to rebuild a layer's original archive.
stored() { echo "layers: $(cat store/l/*/top 2>/dev/null | sort | xargs), split files: $(find store/s -type f | wc -l)" && ls store/tmp; }
sql() { python3 -IS -c 'import sqlite3, sys; sqlite3.connect("store/images.db").executescript(sys.argv[1])' "$1"; }

# spoil_table NAME: overwrites the first pages of a table and of its indexes.
spoil_table() {
	python3 -IS - "$1" <<'PYTHON'
import sqlite3, sys
db = sqlite3.connect("store/images.db")
pages = db.execute("SELECT rootpage FROM sqlite_master WHERE tbl_name = ?", sys.argv[1:]).fetchall()
db.execute("PRAGMA wal_checkpoint(TRUNCATE)")
with open("store/images.db", "r+b") as f:
    for (page,) in pages:
        f.seek((page - 1) * 4096)
        f.write(b"?" * 4096)
PYTHON
}

# odd_image NAME KIND:PATH…: writes an image with one layer. The kinds are f(ile), e(mpty file), d(irectory) and l(ink to y).
odd_image() {
	python3 -IS - "$@" <<'PYTHON'
import io, sys, tarfile
with tarfile.open(f"blobs/{sys.argv[1]}.tar", "w") as tar:
    for n, word in enumerate(sys.argv[2:], 1):
        entry = tarfile.TarInfo(word[2:])
        entry.type = {"d": tarfile.DIRTYPE, "l": tarfile.SYMTYPE}.get(word[0], tarfile.REGTYPE)
        entry.linkname = "y" if entry.issym() else ""
        entry.size = n if word[0] == "f" else 0
        tar.addfile(entry, io.BytesIO(b"x" * n))
PYTHON
	gzip <"blobs/$1.tar" >"blobs/$1.gz" && image "$1" "$1"
}
