package main

type campaign struct {
	name, about string
	tests       []test
}

// test is one `go test` command.
type test struct {
	// tags are those of a tier. run is the default of -run. An empty timeout means none.
	tags, dir, run, timeout string
	settings                []setting
}

// setting passes the argument key=VALUE on as -flag=VALUE. value is its default; if empty, the flag's own holds.
type setting struct{ key, flag, value string }

// The build tags of the tiers.
const (
	slow       = "slow"
	compat     = slow + ",compat"
	long       = compat + ",long"
	kubernetes = long + ",kubernetes"
)

const simulator = "cmd/internal/clustersim"

var campaigns = []campaign{
	{"sim", "simulated crashes of one member, and simulated watches and leases", []test{
		{dir: simulator, run: "Crashes", timeout: "1h", settings: simulated("200")},
		{dir: "watchactor", run: "TestStreams", timeout: "1h", settings: []setting{
			{"seed", "watch.seed", ""}, {"runs", "watch.runs", "200"},
		}},
		{dir: "leaseactor", run: "TestLeases", timeout: "1h", settings: []setting{
			{"seed", "lease.seed", ""}, {"runs", "lease.runs", "200"},
		}},
	}},
	{"sim-cluster", "simulated clusters under faults, also while they form", []test{
		{dir: simulator, run: "Seeds|Forming$|Accidents$", timeout: "1h", settings: simulated("500")},
	}},
	{"sim-leader-failures", "simulated failures of the leader, and the mistakes that the simulator must find", []test{
		{tags: long, dir: simulator, run: "Failover|StaleLeaders|Planted", settings: simulated("10000")},
	}},
	{"differential", "the same random calls to troupe and etcd must give the same answers and raft entries", []test{
		{tags: compat, dir: "integration/api/differential", settings: []setting{
			{"minutes", "differential.minutes", "1"}, {"seed", "differential.seed", ""},
		}},
		{tags: compat, dir: "integration/api/entries", timeout: "30m", settings: []setting{
			{"entries-seed", "entries.seed", ""}, {"entries-steps", "entries.steps", "4000"},
			{"entries-fresh", "entries.fresh", "true"},
		}},
	}},
	{"faults", "every guarantee through overlapping faults, with callers that time out and try again (root)", []test{
		{tags: long, dir: "integration/campaign/faults", run: "TestFaults", settings: []setting{
			{"count", "faults.count", "500"}, {"preset", "faults.preset", ""}, {"seed", "faults.seed", ""},
			{"replay", "faults.replay", ""}, {"members", "faults.members", ""}, {"with", "faults.with", ""},
			{"server", "faults.server", ""}, {"clusters", "parallel", "3"},
		}},
	}},
	{"parity", "the same scenarios on troupe and etcd, over bad links; run it for a new timer or bound (Linux)", []test{
		{tags: long, dir: "integration/campaign/parity", run: "Parity$", settings: []setting{
			{"count", "parity.count", "40"}, {"seed", "parity.seed", ""}, {"with", "parity.with", ""},
			{"crowds", "parity.crowds", ""}, {"scenario", "parity.scenario", ""}, {"parallel", "parity.parallel", ""},
			{"repeats", "parity.repeats", ""}, {"logs", "parity.logs", ""},
		}},
	}},
	{"storm", "everything that clients do, at once; nothing may be left behind", []test{
		{tags: long, dir: "integration/campaign/storm", settings: []setting{
			{"minutes", "storm.minutes", "1"}, {"seed", "storm.seed", ""},
		}},
	}},
	{"stability", "seven members, and three far apart, under load without an election (needs an idle machine)", []test{
		{tags: slow, dir: "integration/cluster/failover", run: "Stability", settings: []setting{
			{"minutes", "failover.minutes", "5"}, {"puts", "failover.puts", ""}, {"clusters", "parallel", "3"},
		}},
	}},
	{"restarts", "rolling restarts under load must fail no request", []test{
		{tags: slow, dir: "integration/cluster/restarts", run: "Rolling", timeout: "30m", settings: []setting{
			{"count", "restarts", "30"},
		}},
	}},
	{"wipes", "members with --initial-cluster-state=auto lose their data under load", []test{
		{tags: slow, dir: "integration/cluster/auto", run: "Wipes", settings: []setting{
			{"rounds", "wipes.rounds", "50"}, {"megabytes", "wipes.megabytes", "100"}, {"seed", "wipes.seed", ""},
			{"ttl", "wipes.ttl", "10"}, {"defaults", "wipes.defaults", "true"},
		}},
	}},
	{"clients", "clients for Node, Python and Erlang beside etcd and through faults, and a failover of Patroni", []test{
		{tags: long, dir: "integration/api/npmclient", run: "OtherLanguages|Libraries|Patroni", timeout: "20m"},
	}},
	{"durability", "kill -9 under load", []test{
		{tags: slow, dir: "integration/storage/durability", timeout: "30m", settings: []setting{
			{"rounds", "durability.rounds", "100"},
		}},
	}},
	{"powercut", "power cuts on ext4 or XFS; run it for a new order of writes, syncs or renames (root)", []test{
		{tags: long, dir: "integration/campaign/powercut", settings: []setting{
			{"cuts", "powercut.cuts", "500"}, {"clusters", "parallel", "3"}, {"seed", "powercut.seed", ""},
			{"fs", "powercut.fs", ""}, {"nofsync", "powercut.nofsync", ""},
		}},
	}},
	{"damage", "damaged files on one member; run it for a change in how files are read, checked or copied", []test{
		{tags: long, dir: "integration/campaign/damage", settings: []setting{
			{"faults", "damage.faults", "300"}, {"sole", "damage.sole", "100"}, {"seed", "damage.seed", ""},
			{"clusters", "parallel", ""}, {"keep", "damage.keep", ""},
		}},
	}},
	{"double-faults", "a damaged database while another member is down, behind, slow or lost", []test{
		{tags: long, dir: "integration/campaign/doublefaults", settings: []setting{
			{"rounds", "doublefaults.rounds", "100"}, {"seed", "doublefaults.seed", ""}, {"clusters", "parallel", ""},
		}},
	}},
	{"sweep", "each file operation of a start, a repair and a scrub fails in turn (Linux 5.19)", []test{
		{tags: long, dir: "integration/campaign/sweep", settings: []setting{
			{"stride", "sweep.stride", "1"}, {"first", "sweep.first", ""}, {"last", "sweep.last", ""},
			{"timeout", "sweep.timeout", ""}, {"clusters", "parallel", ""},
		}},
	}},
	{"archive", "etcd on restores from a continuous backup in each kind of store, and what a disaster loses", []test{
		{tags: long, dir: "integration/storage/archive", timeout: "30m", settings: []setting{
			{"restores", "archive.restores", "20"}, {"seed", "archive.seed", ""},
		}},
	}},
	{"backup-memory", "peak memory of saving and restoring a large backup (Linux; four times its size on disk)", []test{
		{tags: long, dir: "integration/storage/backup", run: "Memory", timeout: "30m", settings: []setting{
			{"megabytes", "backup.megabytes", "2000"},
		}},
	}},
	{"memory", "troupe must serve what etcd serves with memory to spare, also beside a neighbour (root)", []test{
		{tags: long, dir: "integration/campaign/parity", run: "InMemory", settings: []setting{
			{"draws", "parity.draws", "100"}, {"seed", "parity.seed", ""},
		}},
	}},
	{"floods", "five floods at once on a member in 256 MiB, also with full caches (root)", []test{
		{tags: long, dir: "integration/bench/internal/floods", run: "SmallContainer", settings: []setting{
			{"count", "count", "10"},
		}},
	}},
	{"overload", "members in small containers, full of keys and under loads that kill etcd (root)", []test{
		{tags: long, dir: "integration/bench/internal/capacity", run: "Overload", timeout: "30m"},
		{tags: long, dir: "integration/campaign/fullmemory", timeout: "30m"},
	}},
	{"release-test", "install what `just release` built, and run three members from each form (Linux, root)", []test{
		{tags: long, dir: "integration/release/packaging", timeout: "30m", settings: []setting{
			{"dir", "release.dir", "dist"},
		}},
	}},
	{"platforms", "the manual's commands under systemd, podman, kubeadm and real kubelets (root)", []test{
		{tags: kubernetes, dir: "integration/campaign/platforms", timeout: "2h", settings: []setting{
			{"release", "platforms.release", ""}, {"kubeconfig", "platforms.kubeconfig", ""}, {"etcd", "platforms.etcd", ""},
			{"objects", "platforms.objects", ""}, {"pause", "platforms.pause", ""}, {"parallel", "parallel", "16"},
		}},
	}},
}

// simulated returns the settings of the simulator.
func simulated(runs string) []setting {
	return []setting{
		{"seed", "sim.seed", ""}, {"runs", "sim.runs", runs}, {"stride", "sim.stride", ""}, {"log", "sim.log", ""},
	}
}
