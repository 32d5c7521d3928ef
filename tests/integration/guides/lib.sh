# Follows a page of the manual from the laptop, in the current directory. Source it after lib.sh.
#
# A fenced block whose first line is "# NAME" becomes that file. An indented line that begins with "$ " is a command,
# which must succeed. The indented lines after it must each be a part of its output; for curl, they must be all of it.
# shellcheck shell=bash

swarmctl() { LAB_CONTEXT=${SWARM_CONTEXT:-} laptop "$@"; }

guide_command_prints() { # COMMAND LINES
	local output line
	output=$(eval "$1" 2>&1 </dev/null) || { echo "$output"; return 1; }
	[[ $1 != curl* ]] || output_is "$2" echo "$output" || return
	while read -r line; do
		grep -qF -- "$line" <<<"$output" || { echo "$output"; echo "expected: $line"; return 1; }
	done <<<"$2"
}

# follow_guide PAGE [FUNCTION]: the function gets each heading, to do what that section asks for in words.
follow_guide() {
	local line command='' output='' file='' place=text
	while IFS= read -r line <&8; do
		if [[ -n $command && $line == '    '[!$]* ]]; then
			output+=${output:+$'\n'}${line:4}
			continue
		fi
		[ -z "$command" ] || check "${1##*/}: $command" guide_command_prints "$command" "$output"
		command='' output=''
		case $place:$line in
		'text:    $ '*) command=${line:6} ;;
		'text:```'*) place=opening ;;
		'text:## '*) "${2:-true}" "${line:3}" ;;
		text:*) ;;
		*':```') place=text ;;
		'opening:# '*) place=fence file=${line:2} && mkdir -p "$(dirname "$file")" && echo "$line" >"$file" ;;
		opening:*) place=fence file=/dev/null ;;
		*) printf '%s\n' "$line" >>"$file" ;;
		esac
	done 8< <(cat "$1" && echo)
}
