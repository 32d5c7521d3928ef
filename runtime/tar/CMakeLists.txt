sw_library(tar DEPS base copy PACKAGES PkgConfig::ARCHIVE PkgConfig::SECCOMP)
sw_program(swarm-tar main.c tar)
# swarm-tar starts once per layer, and loading unused libraries would take a third of its startup time.
target_link_options(swarm-tar BEFORE PRIVATE -Wl,--as-needed)
