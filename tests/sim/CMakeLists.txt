# Simulations of clusters and of a single node, in virtual time. The same seed always gives the same run. Tests whose
# names end in ".fresh" pick a new seed each time and print it. CI leaves them out, so that an old bug can't fail an
# unrelated change.
add_executable(raft_sim raft_sim.c sim_seeds.c sim_time.c sim_net.c sim_disk.c sim_member.c)
target_link_libraries(raft_sim PRIVATE sw_flags sw_consensus)
set(cluster_sources cluster_sim.c cluster_manager.c cluster_agent.c cluster_views.c cluster_client.c cluster_secrets.c
	cluster_stacks.c cluster_volumes.c cluster_services.c cluster_nodes.c cluster_releases.c cluster_sidecars.c
	cluster_reboots.c cluster_recovery.c cluster_check.c cluster_devices.c cluster_indexes.c cluster_overview.c
	cluster_health.c cluster_stops.c)
add_executable(cluster_sim ${cluster_sources} sim_seeds.c sim_time.c sim_net.c sim_disk.c sim_member.c sim_jobs.c
	sim_host.c sim_loop.c ${PROJECT_SOURCE_DIR}/agent/cluster/held_views.c)
target_link_libraries(cluster_sim PRIVATE sw_flags sw_consensus sw_leader sw_dispatch sw_control sw_agent_task)
# The manager libraries pull in base/loop.c, which defines the same functions as sim_loop.c. The linker keeps the first
# definitions, which are those in sim_loop.c.
target_link_options(cluster_sim PRIVATE -Wl,--allow-multiple-definition)
add_executable(agent_sim agent_sim.c sim_seeds.c sim_host.c sim_loop.c sim_time.c)
target_link_libraries(agent_sim PRIVATE sw_flags sw_agent_task)
add_executable(http_sim http_sim.c sim_seeds.c ../lib/msg_text.c)
target_link_libraries(http_sim PRIVATE sw_flags sw_sites sw_certs sw_dispatch)
set(volume_sources volume_managers.c sim_seeds.c ../lib/msg_text.c ${PROJECT_SOURCE_DIR}/agent/volume/plan.c)
add_executable(volume_sim volume_sim.c ${volume_sources} ${PROJECT_SOURCE_DIR}/agent/volume/serials.c)
target_link_libraries(volume_sim PRIVATE sw_flags sw_leader sw_dispatch)
add_executable(failover_sim failover_sim.c failover_check.c failover_copies.c failover_drbd.c failover_halves.c
	failover_events.c failover_node.c ${volume_sources} ${PROJECT_SOURCE_DIR}/agent/volume/sync_plan.c)
target_link_libraries(failover_sim PRIVATE sw_flags sw_leader sw_dispatch)
# Under sanitizers, each run takes several seconds, so the tests use fewer seeds. tests/sim/soak runs many more.
set(n_seeds 100)
set(n_cluster_seeds 30)
if(SW_SANITIZE)
	set(n_seeds 12)
	set(n_cluster_seeds 6)
endif()
# These modes choose how unreliable the network is, and whether members join and leave (see raft_sim.c).
foreach(mode hostile inorder members members-inorder)
	add_test(NAME sim.raft.${mode} COMMAND raft_sim --mode ${mode} --seeds ${n_seeds} --from 1)
	set_tests_properties(sim.raft.${mode} PROPERTIES TIMEOUT 1800 LABELS sim)
endforeach()
add_test(NAME sim.cluster COMMAND cluster_sim --seeds ${n_cluster_seeds} --from 1)
add_test(NAME sim.cluster.fresh COMMAND cluster_sim --seeds 1 --from fresh)
add_test(NAME sim.agent COMMAND agent_sim --seeds ${n_seeds} --from 1)
add_test(NAME sim.agent.fresh COMMAND agent_sim --seeds 10 --from fresh)
add_test(NAME sim.http COMMAND http_sim --seeds ${n_cluster_seeds} --from 10)
add_test(NAME sim.volume COMMAND volume_sim --seeds ${n_cluster_seeds} --from 1)
add_test(NAME sim.failover COMMAND failover_sim --seeds ${n_seeds} --from 1)
# With this seed, kept data is put back before the target of a move has taken over its mirror.
add_test(NAME sim.volume.adoption COMMAND volume_sim --seeds 1 --from 152)
# With this seed, the agent is killed while it is stopping one task and creating that task's replacement.
add_test(NAME sim.agent.stopping COMMAND agent_sim --seeds 1 --from 4213)
set_tests_properties(sim.cluster sim.agent sim.agent.stopping sim.http sim.volume
	sim.volume.adoption sim.failover PROPERTIES TIMEOUT 1800 LABELS sim)
set_tests_properties(sim.cluster.fresh sim.agent.fresh PROPERTIES TIMEOUT 1800 LABELS fresh)
set_tests_properties(sim.cluster PROPERTIES COST 200) # the longest test starts first
