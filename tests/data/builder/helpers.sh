# Shell functions for the transcripts in this directory.

# Lists the topmost layer of the last image, by default with modes and owners.
files() {
	find top/ -mindepth 1 -printf "%P ${1:-%M %U:%G}\n" | sort
}

# Like `files`, but prints only the paths, all on one line.
names() {
	find top/ -mindepth 1 -printf '%P\n' | sort | xargs
}

# Prints the contents of all files in the pool (the cache of files from build contexts).
pool() {
	cat pool/*/* | sort | xargs
}
