/** What the host check (agent/host/trial.h) and the program in its container agree on. */
#pragma once

/* A directory of the image, which the program replaces. */
#define TRIAL_DIR "/replaced"

/* The program sends a datagram to this address, 192.0.2.1, which is in a throwaway namespace. */
#define TRIAL_PEER_ADDRESS 0xc0000201U
enum { TRIAL_PEER_PORT = 9 };
