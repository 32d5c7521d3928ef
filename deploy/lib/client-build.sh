# Builds only swarmctl, without root, and writes nothing in the clone. deploy/client sets repo_dir, work_dir and system.
# shellcheck shell=sh disable=SC2154

library_formulae='protobuf-c libuv openssl@3 libnghttp2 jansson libarchive libyaml llhttp wslay zstd'
build_formulae="cmake ninja pkgconf protobuf $library_formulae"

install_formulae() { # FORMULA...
	has brew || die "Homebrew is not installed: get it from https://brew.sh, and try again"
	kegs=$(brew --prefix)/opt
	missing=
	for formula; do [ -d "$kegs/$formula" ] || missing="$missing $formula"; done
	[ -n "$missing" ] || return 0
	say "installing with Homebrew:$missing"
	# shellcheck disable=SC2086 # one word for each formula
	brew install $missing </dev/null || die "Homebrew could not install these:$missing"
}

# Each formula is named, because Homebrew links only some into its prefix, and macOS has older libraries of its own.
use_homebrew() {
	cc --version >/dev/null 2>&1 || die "there is no C compiler: run \"xcode-select --install\", and try again"
	# shellcheck disable=SC2086
	install_formulae $build_formulae
	for formula in $build_formulae; do
		prefixes="$prefixes${prefixes:+;}$kegs/$formula"
		PATH=$kegs/$formula/bin:$PATH
		PKG_CONFIG_PATH=$kegs/$formula/lib/pkgconfig${PKG_CONFIG_PATH:+:$PKG_CONFIG_PATH}
	done
	export PKG_CONFIG_PATH
}

has_header() { echo "#include <$1>" | cc -E -x c - >/dev/null 2>&1; }
has_module() { pkg-config --exists "$1" 2>/dev/null; }

# Prints Debian's names for what this system lacks of cmake/packages.cmake, each after a space.
print_missing_packages() {
	for pair in cc:gcc cmake:cmake ninja:ninja-build pkg-config:pkg-config protoc-c:protobuf-c-compiler; do
		has "${pair%:*}" || printf ' %s' "${pair#*:}"
	done
	for pair in stdio.h:libc6-dev wslay/wslay.h:libwslay-dev; do
		has_header "${pair%:*}" || printf ' %s' "${pair#*:}"
	done
	for pair in protobuf:libprotobuf-dev libprotobuf-c:libprotobuf-c-dev libuv:libuv1-dev openssl:libssl-dev \
		libnghttp2:libnghttp2-dev jansson:libjansson-dev libarchive:libarchive-dev libzstd:libzstd-dev yaml-0.1:libyaml-dev; do
		has_module "${pair%:*}" || printf ' %s' "${pair#*:}"
	done
	has_module libllhttp || [ -e /usr/share/llhttp/llhttp.c ] || printf ' %s' "$(print_llhttp_package)"
}

# Older systems have this library only as sources.
print_llhttp_package() {
	if has apt-cache && ! apt-cache show libllhttp-dev >/dev/null 2>&1; then echo node-llhttp; else echo libllhttp-dev; fi
}

# Sets `prefixes`, where CMake looks first.
need_build_tools() {
	prefixes=
	if [ "$system" = Linux ]; then
		packages=$(print_missing_packages)
		[ -n "$packages" ] || return 0
		has brew || die "the build lacks some packages. Install them, and try again. On Debian and Ubuntu:
    sudo apt-get install --no-install-recommends$packages"
	fi
	use_homebrew
}

compile_client() { # VERSION
	# CMake reads this file just after the project's own version is set.
	if [ -n "$1" ]; then echo "set(PROJECT_VERSION $1)"; fi >"$work_dir/version.cmake"
	cmake -S "$repo_dir" -B "$work_dir/build" -G Ninja -DSW_CLIENT_ONLY=ON -DCMAKE_PREFIX_PATH="$prefixes" \
		-DSW_STOCK_TOOLS=ON -DCMAKE_PROJECT_INCLUDE="$work_dir/version.cmake" &&
		cmake --build "$work_dir/build" --target swarmctl
}

# build_client LOG VERSION: leaves swarmctl in $work_dir/build/bin. The log stays only after a failure.
build_client() {
	say "building swarmctl, which takes a minute or two"
	run_build "$1" compile_client "$2"
	rm "$1"
}
