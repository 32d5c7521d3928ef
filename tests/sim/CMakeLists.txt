# Simulations of clusters and of a single node, in virtual time. The same seed always gives the same run. Tests whose
# names end in ".fresh" pick a new seed each time and print it. CI leaves them out, so that an old bug can't fail an
# unrelated change.
add_executable(raft_sim raft_sim.c sim_seeds.c sim_time.c sim_net.c sim_disk.c sim_member.c)
target_link_libraries(raft_sim PRIVATE sw_flags sw_consensus)
set(cluster_sources cluster_sim.c cluster_manager.c cluster_agent.c cluster_views.c cluster_client.c cluster_secrets.c
	cluster_stacks.c cluster_volumes.c cluster_services.c cluster_nodes.c cluster_releases.c cluster_sidecars.c
	cluster_reboots.c cluster_recovery.c cluster_check.c cluster_devices.c cluster_indexes.c cluster_overview.c
	cluster_health.c cluster_stops.c cluster_scenario.c cluster_replacements.c cluster_job_rules.c ../lib/msg_text.c)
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
set(volume_sources volume_managers.c sim_seeds.c ../lib/msg_text.c ${PROJECT_SOURCE_DIR}/agent/volume/data/plan.c)
add_executable(volume_sim volume_sim.c project_nodes.c ${volume_sources} ${PROJECT_SOURCE_DIR}/agent/volume/data/serials.c)
target_link_libraries(volume_sim PRIVATE sw_flags sw_leader sw_dispatch)
set(project_sources project_world.c project_nodes.c project_duties.c project_runs.c ${volume_sources}
	${PROJECT_SOURCE_DIR}/agent/volume/stages.c)
add_executable(project_sim project_sim.c ${project_sources})
target_link_libraries(project_sim PRIVATE sw_flags sw_leader sw_dispatch)
add_executable(undo_sim undo_sim.c undo_pasts.c ${project_sources})
target_link_libraries(undo_sim PRIVATE sw_flags sw_leader sw_dispatch sw_control)
add_executable(standby_sim standby_sim.c project_nodes.c project_duties.c standby_runs.c ${volume_sources}
	${PROJECT_SOURCE_DIR}/agent/volume/standby/ballot.c)
target_link_libraries(standby_sim PRIVATE sw_flags sw_leader sw_dispatch)
add_executable(failover_sim failover_sim.c failover_check.c failover_copies.c failover_drbd.c failover_halves.c
	failover_events.c failover_node.c ${volume_sources} ${PROJECT_SOURCE_DIR}/agent/volume/standby/sync_plan.c)
target_link_libraries(failover_sim PRIVATE sw_flags sw_leader sw_dispatch)
add_executable(entry_sim entry_sim.c volume_managers.c sim_seeds.c ../lib/msg_text.c)
target_link_libraries(entry_sim PRIVATE sw_flags sw_leader sw_dispatch)
add_executable(scope_sim scope_sim.c sim_seeds.c ../lib/msg_text.c)
target_link_libraries(scope_sim PRIVATE sw_flags sw_control PkgConfig::CMOCKA)
add_executable(risk_sim risk_sim.c risk_edits.c risk_nodes.c sim_seeds.c ../lib/msg_text.c)
target_link_libraries(risk_sim PRIVATE sw_flags sw_control PkgConfig::CMOCKA)

set(n_quick 5)
if(SW_SANITIZE) # there, one seed of the cluster takes half a minute
	set(n_quick 2)
endif()
# sw_simulation(NAME FIRST COUNT COMMAND...): runs COUNT seeds. All but the first few have the label "seeds".
function(sw_simulation NAME FIRST COUNT)
	math(EXPR next "${FIRST} + ${n_quick}")
	math(EXPR n_others "${COUNT} - ${n_quick}")
	sw_test(sim.${NAME} sim ${ARGN} --seeds ${n_quick} --from ${FIRST})
	sw_test(sim.${NAME}.more seeds ${ARGN} --seeds ${n_others} --from ${next})
endfunction()
# These modes choose how unreliable the network is, and whether members join and leave (see raft_sim.c).
foreach(mode hostile inorder members members-inorder)
	sw_simulation(raft.${mode} 1 100 raft_sim --mode ${mode})
endforeach()
sw_simulation(raft.disks 1 30 raft_sim --mode disks)
sw_simulation(cluster 1 30 cluster_sim)
sw_simulation(replacements 0 154 cluster_sim --scenario replacements) # each seed is one cell of its table
sw_simulation(jobs 1 40 cluster_sim --scenario jobs)
sw_simulation(agent 1 100 agent_sim)
sw_simulation(http 10 30 http_sim)
sw_simulation(entry 1 30 entry_sim)
sw_simulation(scope 1 500 scope_sim)
sw_simulation(risks 1 100 risk_sim) # 50 edits each
sw_simulation(risks.partial 100000 100 risk_sim)
sw_simulation(risks.users 200000 50 risk_sim)
sw_simulation(volume 1 30 volume_sim)
sw_test(sim.project sim project_sim --seeds 1 --from 1 --one-in 41)
sw_test(sim.project.more seeds project_sim --seeds 3 --from 2 --one-in 41)
sw_test(sim.project.all slow project_sim --seeds 3 --from 1)
sw_test(sim.undo sim undo_sim --seeds 6 --from 1 --one-in 27)
sw_test(sim.undo.all slow undo_sim --seeds 6 --from 1)
sw_test(sim.standby sim standby_sim --seeds 4 --from 1)
sw_test(sim.standby.more seeds standby_sim --seeds 12 --from 5)
sw_simulation(failover 1 100 failover_sim)
sw_test(sim.cluster.fresh fresh cluster_sim --seeds 1 --from fresh)
sw_test(sim.jobs.fresh fresh cluster_sim --scenario jobs --seeds 50 --from fresh)
sw_test(sim.agent.fresh fresh agent_sim --seeds 10 --from fresh)
# With this seed, a task is killed on request while its successor waits for it.
sw_test(sim.cluster.killed sim cluster_sim --seeds 1 --from 292)
# With this seed, kept data is put back before the target of a move has taken over its mirror.
sw_test(sim.volume.adoption sim volume_sim --seeds 1 --from 152)
# With this seed, the agent is killed while it is stopping one task and creating that task's replacement.
sw_test(sim.agent.stopping sim agent_sim --seeds 1 --from 4213)
# With these seeds, data is carried from a service that is being scaled to 0, and to one of two services that lose it.
sw_test(sim.risks.stopping sim risk_sim --seeds 1 --from 5038)
sw_test(sim.risks.shared sim risk_sim --seeds 1 --from 6011)
set_tests_properties(sim.cluster sim.cluster.more PROPERTIES COST 200) # the longest tests start first
