# Turns the output of `swarm-agentd --help` into the manual page swarm-agent.conf(5).
# The page begins with the fixed text below. Each option except --check and --config then becomes a paragraph.
# All other input lines are dropped.
1i\
.TH SWARM-AGENT.CONF 5\
.SH NAME\
swarm-agent.conf \\- configuration of a swarm node\
.SH DESCRIPTION\
Each line of /etc/swarm/agent.conf is a comment that begins with #, or has the form\
.IR name " = " value .\
Changes take effect after\
.BR "systemctl restart swarm\\-agentd" ,\
which leaves containers running.\
.SH OPTIONS
/^  --(check|config) /d
s/^  --([^ ]+) +/.TP\n.B \1\n/
T
s/-/\\-/g
p
