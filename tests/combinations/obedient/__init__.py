"""The obedient user: gives a project a past, takes every default, and runs every command that Swarm advises."""
