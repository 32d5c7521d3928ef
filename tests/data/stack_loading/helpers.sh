# Shell functions for the transcripts in this directory.

# put FILE LINE…: writes the lines to FILE, creating its directory if necessary.
put() {
	file=$1
	shift
	case $file in */*) mkdir -p "${file%/*}" ;; esac
	printf '%b\n' "$@" >"$file"
}

# service FILE KEYS [LINE]: writes a stack file with one service, "a", that has the given YAML keys.
# LINE is added at the end of the file.
service() {
	put "$1" "services: {a: {$2}}" "$3"
}
