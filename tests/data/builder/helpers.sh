# Shell functions for the transcripts in this folder.

# Lists the topmost layer of the last image, by default with modes and owners.
files() {
	find top/ -mindepth 1 -printf "%P ${1:-%M %U:%G}\n" | sort
}

names() {
	find top/ -mindepth 1 -printf '%P\n' | sort | xargs
}

# Prints the contents of the pool of context files.
pool() {
	cat pool/*/* | sort | xargs
}
