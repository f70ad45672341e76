package main

import (
	"fmt"
	"path"
)

type campaign struct {
	name, about string
	tests       []test
}

// test is one `go test` command.
type test struct {
	// tags are those of a tier. run is the default of -run. An empty timeout means none.
	tags, dir, run, timeout string
	settings                []setting
	// lines are what the search runs of it. A test without any needs an idle machine, packages or an hour.
	lines []line
}

// line is one way to run a test for some tens of seconds. The search calls such a run a piece.
type line struct {
	// name follows the campaign's, as in powercut/xfs. It may be empty.
	name string
	// weight is the line's share of the time. All weights add up to about 1,000.
	weight int
	// seeds is how many consecutive seeds a piece has. Go's fuzzer takes none.
	seeds uint64
	// run is the pattern of -run.
	run string
	// flags go to the test. SEED becomes the piece's first seed, and LOGS a directory that is kept after a failure. COUNT
	// becomes seeds. Use it only if a seed does the same without those before it, because a replay sets it to 1.
	flags string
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

// Flags that several lines share.
const (
	simSeeds    = "-sim.seed=SEED -sim.runs=COUNT"
	faultSeeds  = "-faults.replay=SEED -faults.plans=COUNT -test.parallel=3"
	fewFaults   = faultSeeds + " -faults.episodes=2"
	paritySeeds = "-parity.seed=SEED -parity.count=COUNT -parity.mayskip -parity.logs=LOGS"
)

var campaigns = []campaign{
	{"sim", "simulated crashes of one member, and simulated watches and leases", []test{
		{tags: long, dir: simulator, run: "Crashes", timeout: "1h", settings: simulated("200"), lines: []line{
			{"crashes", 15, 120, "^TestCrashes$", simSeeds},
			{"full-disk", 10, 18, "^TestFullDisk$", simSeeds},
			{"every-write", 10, 1, "^TestCrashAtEveryWrite$", "-sim.seed=SEED"},
		}},
		{dir: "watchactor", run: "TestStreams", timeout: "1h", settings: []setting{
			{"seed", "watch.seed", ""}, {"runs", "watch.runs", "200"},
		}, lines: []line{
			{"watches", 8, 100, "SeeEveryEventOnce$", "-watch.seed=SEED -watch.runs=COUNT"},
		}},
		{dir: "leaseactor", run: "TestLeases", timeout: "1h", settings: []setting{
			{"seed", "lease.seed", ""}, {"runs", "lease.runs", "200"},
		}, lines: []line{
			{"leases", 4, 500, "^TestLeases_KeepTheirPromises$", "-lease.seed=SEED -lease.runs=COUNT"},
		}},
	}},
	{"plans", "the planner of troupectl apply on simulated hosts", []test{
		{dir: "cmd/troupectl/internal/planner", run: "IsSafeAndConverges$", timeout: "1h", settings: []setting{
			{"seed", "plan.seed", ""}, {"runs", "plan.runs", "10000"},
		}, lines: []line{
			{"", 4, 1000, "IsSafeAndConverges$", "-plan.seed=SEED -plan.runs=COUNT"},
		}},
	}},
	{"sim-cluster", "simulated clusters under faults, also while they form", []test{
		{tags: long, dir: simulator, run: "Seeds|Forming$|Accidents$", timeout: "1h", settings: simulated("500"),
			lines: []line{
				{"general", 70, 30, "^TestSeeds$", simSeeds + " -sim.general"},
				{"planned", 20, 16, "^TestSeeds$", simSeeds},
				{"forming", 8, 36, "^TestForming$", simSeeds},
				{"accidents", 10, 18, "^TestAccidents$", simSeeds},
				{"damage", 12, 9, "^TestDamageAccidents$", simSeeds},
				{"damaged-voters", 12, 90, "^TestDamagedVoters$", simSeeds},
				{"lost-founders", 5, 36, "^TestLostInitialMembers$", simSeeds},
				{"survivors", 1, 24, "^TestSurvivors$", simSeeds},
				{"watch-order", 1, 30, "^TestWatchOrder$", simSeeds},
				{"strangers", 5, 72, "^TestStrangers$", simSeeds},
				{"reused-terms", 2, 45, "^TestReusedTerms$", simSeeds},
				{"starts", 5, 52, "^TestStarts$", simSeeds},
				{"failed-syncs", 5, 90, "^TestFailedSyncs$", simSeeds},
				{"concurrent-changes", 5, 45, "^TestConcurrentChanges$", simSeeds},
				{"small-learners", 2, 18, "^TestSmallLearners$", simSeeds},
				{"settings", 5, 24, "^TestSettings$", simSeeds},
				{"forced-out", 1, 24, "^TestForcedOut$", simSeeds},
				{"removals", 5, 200, "^TestRemovals$", simSeeds},
				{"locks", 8, 90, "^TestLocks$", simSeeds},
			}},
	}},
	{"sim-leader-failures", "simulated failures of the leader, and the mistakes that the simulator must find", []test{
		{tags: long, dir: simulator, run: "Failover|StaleLeaders|Injected", settings: simulated("10000"), lines: []line{
			{"failovers", 10, 90, "^TestFailovers$", simSeeds},
			{"stale-leaders", 6, 45, "^TestStaleLeaders$", simSeeds},
			{"silences", 5, 45, "^TestSilences$", simSeeds},
		}},
	}},
	{"differential", "the same random calls to troupe and etcd must give the same answers and raft entries", []test{
		{tags: compat, dir: "integration/api/differential", settings: []setting{
			{"minutes", "differential.minutes", "1"}, {"seed", "differential.seed", ""},
		}, lines: []line{
			{"calls", 25, 40, "^TestDifferential_Random", "-differential.first=SEED -differential.seeds=40"},
			{"auth", 10, 1, "^TestAuth_Random", "-differential.seed=SEED"},
		}},
		{tags: compat, dir: "integration/api/entries", timeout: "30m", settings: []setting{
			{"entries-seed", "entries.seed", ""}, {"entries-steps", "entries.steps", "4000"},
			{"entries-fresh", "entries.fresh", "true"},
		}, lines: []line{
			{"entries", 12, 1, "^TestEntries_", "-entries.seed=SEED -entries.steps=3000"},
		}},
	}},
	{"faults", "every guarantee through overlapping faults, with callers that time out and try again (root)", []test{
		{tags: long, dir: "integration/campaign/faults", run: "TestFaults", settings: []setting{
			{"count", "faults.count", "500"}, {"preset", "faults.preset", ""}, {"seed", "faults.seed", ""},
			{"replay", "faults.replay", ""}, {"members", "faults.members", ""}, {"with", "faults.with", ""},
			{"server", "faults.server", ""}, {"clusters", "parallel", "3"},
		}, lines: []line{
			{"all", 80, 3, "^TestFaults$", faultSeeds},
			{"chaos", 5, 2, "^TestFaults$", fewFaults + " -faults.preset=chaos"},
			{"guarantees", 5, 2, "^TestFaults$", fewFaults + " -faults.preset=guarantees"},
			{"writes-in-failover", 5, 2, "^TestFaults$", fewFaults + " -faults.preset=writes-in-failover"},
			{"locks-in-failover", 5, 2, "^TestFaults$", fewFaults + " -faults.preset=locks-in-failover"},
			{"slow-disks", 5, 2, "^TestFaults$", fewFaults + " -faults.preset=slow-disks"},
			{"resize", 5, 2, "^TestFaults$", fewFaults + " -faults.preset=resize"},
			{"with-etcd", 6, 2, "^TestFaults$", fewFaults + " -faults.with=etcd"},
			{"with-etcd-3.5", 6, 2, "^TestFaults$", fewFaults + " -faults.with=etcd-3.5"},
			{"with-last-release", 6, 2, "^TestFaults$", fewFaults + " -faults.with=last-release"},
		}},
	}},
	{"parity", "the same scenarios on troupe and etcd, over bad links; run it for a new timer or bound (Linux)", []test{
		{tags: long, dir: "integration/campaign/parity", run: "Parity$", settings: []setting{
			{"count", "parity.count", "40"}, {"seed", "parity.seed", ""}, {"with", "parity.with", ""},
			{"crowds", "parity.crowds", ""}, {"scenario", "parity.scenario", ""}, {"parallel", "parity.parallel", ""},
			{"repeats", "parity.repeats", ""}, {"logs", "parity.logs", ""},
		}, lines: []line{
			{"links", 70, 4, "^TestParity$", paritySeeds},
			{"crowds", 20, 1, "^TestParity$", paritySeeds + " -parity.crowds=all"},
		}},
	}},
	{"storm", "everything that clients do, at once; nothing may be left behind", []test{
		{tags: long, dir: "integration/campaign/storm", settings: []setting{
			{"minutes", "storm.minutes", "1"}, {"seed", "storm.seed", ""},
		}, lines: []line{
			{"", 12, 1, "^TestStorm_", "-storm.seed=SEED"},
		}},
	}},
	{"race", "members, the mirror and the console under the race detector (needs a C compiler)", []test{
		{tags: long, dir: "integration/campaign/race", run: "TestRace$", settings: []setting{
			{"seed", "race.seed", ""},
		}, lines: []line{
			{"storm", 5, 1, "^TestRace$/storm", "-race.seed=SEED"},
			{"faults", 10, 1, "^TestRace$/faults", "-race.seed=SEED"},
			{"mirror", 5, 1, "^TestRace$/mirror", "-race.seed=SEED"},
		}},
	}},
	{"soak", "one cluster under a light load for a long time; nothing may leak (Linux)", []test{
		{tags: long, dir: "integration/campaign/soak", run: "TestSoak$", settings: []setting{
			{"minutes", "soak.minutes", ""}, {"seed", "soak.seed", ""},
		}},
	}},
	{"stability", "seven members, and three far apart, under load without an election (needs an idle machine)", []test{
		{tags: slow, dir: "integration/cluster/failover", run: "Stability", settings: []setting{
			{"minutes", "failover.minutes", "5"}, {"puts", "failover.puts", ""}, {"clusters", "parallel", "3"},
		}},
	}},
	{"restarts", "rolling restarts under load must fail no request", []test{
		{tags: slow, dir: "integration/cluster/restarts", run: "Rolling", timeout: "30m", settings: []setting{
			{"count", "restarts", "30"}, {"seed", "restarts.seed", ""},
		}, lines: []line{
			{"", 6, 1, "^TestRollingRestart_FailsNoRequest$", "-restarts.seed=SEED"},
		}},
	}},
	{"wipes", "members with --initial-cluster-state=auto lose their data under load", []test{
		{tags: slow, dir: "integration/cluster/auto", run: "Wipes", settings: []setting{
			{"rounds", "wipes.rounds", "50"}, {"megabytes", "wipes.megabytes", "100"}, {"seed", "wipes.seed", ""},
			{"ttl", "wipes.ttl", "10"}, {"defaults", "wipes.defaults", "true"},
		}, lines: []line{
			{"", 12, 1, "^TestWipes$", "-wipes.seed=SEED -wipes.rounds=4"},
		}},
	}},
	{"clients", "clients for Node, Python and Erlang beside etcd and through faults, and a failover of Patroni", []test{
		{tags: long, dir: "integration/api/npmclient", run: "OtherLanguages|Libraries|Patroni", timeout: "20m"},
	}},
	{"durability", "kill -9 under load", []test{
		{tags: slow, dir: "integration/storage/durability", timeout: "30m", settings: []setting{
			{"rounds", "durability.rounds", "100"}, {"seed", "durability.seed", ""},
		}, lines: []line{
			{"", 10, 1, "^TestDurability_", "-durability.seed=SEED -durability.rounds=12"},
		}},
	}},
	{"powercut", "power cuts on ext4 or XFS; run it for a new order of writes, syncs or renames (root)", []test{
		{tags: long, dir: "integration/campaign/powercut", settings: []setting{
			{"cuts", "powercut.cuts", "500"}, {"clusters", "parallel", "3"}, {"seed", "powercut.seed", ""},
			{"fs", "powercut.fs", ""}, {"nofsync", "powercut.nofsync", ""},
		}, lines: []line{
			{"ext4", 70, 1, "^TestPowerCuts$", "-powercut.seed=SEED -powercut.cuts=24"},
			{"xfs", 25, 1, "^TestPowerCuts$", "-powercut.seed=SEED -powercut.cuts=12 -powercut.fs=xfs"},
		}},
	}},
	{"damage", "damaged files on one member; run it for a change in how files are read, checked or copied", []test{
		{tags: long, dir: "integration/campaign/damage", settings: []setting{
			{"faults", "damage.faults", "300"}, {"sole", "damage.sole", "100"}, {"seed", "damage.seed", ""},
			{"clusters", "parallel", ""}, {"keep", "damage.keep", ""},
		}, lines: []line{
			{"cluster", 45, 9, "^TestDamage_OneMemberOfThree$", "-damage.seed=SEED -damage.faults=9 -damage.keep=LOGS"},
			{"sole", 20, 9, "^TestDamage_SoleMember$", "-damage.seed=SEED -damage.sole=9 -damage.keep=LOGS"},
		}},
	}},
	{"double-faults", "a damaged database while another member is down, behind, slow or lost", []test{
		{tags: long, dir: "integration/campaign/doublefaults", settings: []setting{
			{"rounds", "doublefaults.rounds", "100"}, {"seed", "doublefaults.seed", ""}, {"clusters", "parallel", ""},
		}, lines: []line{
			{"", 35, 6, "^TestDoubleFaults$", "-doublefaults.seed=SEED -doublefaults.rounds=COUNT"},
		}},
	}},
	{"slips", "an operator's slips with volumes, restores and flags must not make members differ (Linux, root)", []test{
		{tags: long, dir: "integration/campaign/operatorerrors", run: "TestOperatorErrors$", settings: []setting{
			{"rounds", "slips.rounds", "100"}, {"seed", "slips.seed", ""}, {"minutes", "slips.minutes", ""},
			{"server", "slips.server", ""}, {"only", "slips.only", ""}, {"clusters", "parallel", "3"},
		}, lines: []line{
			{"", 40, 6, "^TestOperatorErrors$", "-slips.seed=SEED -slips.rounds=COUNT -test.parallel=3"},
		}},
	}},
	{"sound-restarts", "restarts beside slow, frozen and damaged peers must stop no sound member (Linux 5.19)", []test{
		{tags: long, dir: "integration/campaign/operatorerrors", run: "TestSoundRestarts$", settings: []setting{
			{"count", "sound.restarts", "200"}, {"seed", "sound.seed", ""}, {"server", "slips.server", ""},
			{"clusters", "parallel", "2"},
		}, lines: []line{
			{"", 12, 2, "^TestSoundRestarts$", "-sound.seed=SEED -sound.restarts=20"},
		}},
	}},
	{"sweep", "each file operation of a start, a repair and a scrub fails in turn (Linux 5.19)", []test{
		{tags: long, dir: "integration/campaign/sweep", settings: []setting{
			{"stride", "sweep.stride", "1"}, {"first", "sweep.first", ""}, {"last", "sweep.last", ""},
			{"timeout", "sweep.timeout", ""}, {"seed", "sweep.seed", ""}, {"clusters", "parallel", ""},
		}, lines: []line{
			{"start", 35, 1, "^TestSweep_Start$", "-sweep.seed=SEED"},
			{"repair", 25, 1, "^TestSweep_Repair$", "-sweep.seed=SEED"},
			{"scrub", 5, 1, "^TestSweep_Scrub$", "-sweep.seed=SEED"},
		}},
	}},
	{"archive", "etcd on restores from a continuous backup in each kind of store, and what a disaster loses", []test{
		{tags: long, dir: "integration/storage/continuousbackup", timeout: "30m", settings: []setting{
			{"restores", "archive.restores", "20"}, {"seed", "archive.seed", ""},
		}, lines: []line{
			{"local", 12, 1, "^TestRestore_From(Directory|FaultyS3)$", "-archive.seed=SEED"},
			{"seaweedfs", 3, 1, "^TestRestore_FromSeaweedFS$", "-archive.seed=SEED"},
		}},
	}},
	{"mirror", "the mirror must converge after faults of both clusters and of its own, and after failbacks", []test{
		{tags: slow, dir: "integration/tools/mirror", run: "AfterFaults", settings: []setting{
			{"seed", "mirror.seed", ""},
		}, lines: []line{
			{"", 12, 1, "^TestMirror_ConvergesAfterFaults$", "-mirror.seed=SEED"},
			{"failback", 3, 1, "^TestMirror_KeepsOneDirectionAfterFaults$", "-mirror.seed=SEED"},
		}},
	}},
	{"revert", "reverts of random writes, also beside other writers", []test{
		{tags: slow, dir: "integration/tools/troupectl", run: "Revert_(Random|Concurrent)", settings: []setting{
			{"seed", "revert.seed", ""}, {"rounds", "revert.rounds", "20"},
		}, lines: []line{
			{"", 5, 1, "^TestRevert_(RandomWrites|ConcurrentWriters)$", "-revert.seed=SEED -revert.rounds=20"},
		}},
	}},
	{"who-can", "who-can beside what real logins may do, for random roles", []test{
		{tags: slow, dir: "integration/tools/troupectl", run: "WhoCan_Agrees", settings: []setting{
			{"seed", "whocan.seed", ""},
		}, lines: []line{
			{"", 2, 1, "^TestWhoCan_AgreesWithLogins$", "-whocan.seed=SEED"},
		}},
	}},
	{"models", "single packages on simulated disks and clocks, mostly through crashes", []test{
		model("raftactor/internal/walactor", "wal.seed", "wal.runs", "AfterAnyCrash$", 12, 600),
		model("storeactor/internal/backend", "backend.seed", "backend.runs", "CrashKeeps|FullDiskLoses", 12, 150),
		model("storeactor", "store.seed", "store.runs", "^TestStore_CrashesInTheMiddle", 8, 500),
		model("raftactor", "cluster.seed", "cluster.seeds", "SurvivesLossAndCrashes$", 6, 20),
		model("storeactor/internal/caretaker", "care.seed", "care.runs", "^TestCaretaker_CompactsInTime", 2, 200),
	}},
	{"properties", "the property tests, which draw their cases with rapid", []test{
		property("", "cmd/troupectl/internal/mirror", "PassesOnlyThroughStates|TellsWhoHasWritten|RangesHold", 2, 1000),
		property("", "gateway", "PiecesAreTheWholeRange", 1, 500),
		property("", "gateway/internal/admission", "CountsWhatIsHeld", 1, 2000),
		property("", "gateway/internal/jsonapi", "AreTheTextOfTheWhole|AcceptsOrdinaryEvents|IsTheTextOfFormat", 1, 1000),
		property("", "gateway/internal/telemetry", "NoValueAndNoLongText", 1, 2000),
		property("", "gateway/internal/wire", "IsTheOfficialMessage|ABodyIsHeld|CheckFindsInWhat", 1, 1000),
		property(compat, "integration/api/differential", "^TestScript_", 1, 2000),
		property("", "leaseactor", "FiresWhenDue", 1, 2000),
		property("", "storeactor", "ContractOfBoth", 2, 200),
		property("", "storeactor/internal/codec", "IsTheOfficialEncoding", 1, 20000),
		property("", "storeactor/internal/mvcc", "GoesOnWhileKeys|IsManyDeletions|LikeTheProposer|IsTheNaiveStore", 8, 200),
		property("", "storeactor/internal/requestcheck", "AgreesWithAllPairs", 1, 10000),
		property("", "watchactor", "DecodesToTheEvents|FindsWhatAListFinds", 1, 2000),
	}},
	{"fuzz", "the fuzz targets on their saved inputs; `just search only=fuzz` looks for new ones", []test{
		fuzzed("cmd/internal/backup/continuous", "Object", "Reader", "Headers"),
		fuzzed("cmd/internal/backup/replay", "Entries", "Backup"),
		fuzzed("cmd/troupectl/internal/keyfile", "File"),
		fuzzed("cmd/troupectl/internal/keyfile", "Pieces"),
		fuzzed("cmd/troupectl/internal/kube", "KubernetesObject", "KubernetesString"),
		fuzzed("gateway", "Request", "JSON"),
		fuzzed("gateway/internal/jsonapi", "DirectText"),
		fuzzed("gateway/internal/wire", "Etcd35ReadsWhatIsProposed"),
		fuzzed("raftactor/internal/logentry", "ReadsWhatEtcd35Writes", "RequestIDOf", "Write"),
		fuzzed("raftactor/internal/raftcore", "Receive"),
		fuzzed("raftactor/internal/wal", "OpenLog"),
		fuzzed("raftactor/transport/internal/codec", "Unmarshal", "MessageStream", "AppendStream", "SnapshotHead"),
		fuzzed("raftactor/transport/peerapi", "Handler", "Client"),
		fuzzed("storeactor/internal/codec", "ParseKeyValue"),
		fuzzed("storeactor/internal/requestcheck", "KeyRange"),
	}},
	{"backup-memory", "peak memory of saving and restoring a large backup (Linux; four times its size on disk)", []test{
		{tags: long, dir: "integration/storage/backup", run: "Memory", timeout: "30m", settings: []setting{
			{"megabytes", "backup.megabytes", "2000"},
		}},
	}},
	{"memory", "troupe must serve what etcd serves with memory to spare, also beside a neighbour (root)", []test{
		{tags: long, dir: "integration/campaign/parity", run: "InMemory", settings: []setting{
			{"draws", "parity.draws", "100"}, {"seed", "parity.seed", ""},
		}, lines: []line{
			{"", 15, 3, "^TestParity_InMemory$", "-parity.seed=SEED -parity.draws=COUNT"},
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

// model returns a test with flags for its first seed and its number of seeds. Its line is named after the package.
func model(dir, seedFlag, runsFlag, run string, weight int, seeds uint64) test {
	return test{
		dir: dir, run: run,
		settings: []setting{{"seed", seedFlag, ""}, {"runs", runsFlag, ""}},
		lines:    []line{{path.Base(dir), weight, seeds, run, fmt.Sprintf("-%s=SEED -%s=COUNT", seedFlag, runsFlag)}},
	}
}

// property returns the property tests of a package. A piece draws so many cases for each from one seed.
func property(tags, dir, run string, weight, cases int) test {
	flags := fmt.Sprint("-rapid.seed=SEED -rapid.nofailfile -rapid.checks=", cases)
	return test{
		tags: tags, dir: dir, run: run,
		settings: []setting{{"seed", "rapid.seed", ""}, {"cases", "rapid.checks", ""}},
		lines:    []line{{path.Base(dir), weight, 1, run, flags}},
	}
}

// fuzzed returns the fuzz targets of a package, which are named without "Fuzz".
func fuzzed(dir string, targets ...string) test {
	t := test{tags: compat, dir: dir, run: "^Fuzz"}
	for _, name := range targets {
		t.lines = append(t.lines, line{name: name, weight: 3, run: "^Fuzz" + name + "$"})
	}
	return t
}
