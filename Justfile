# Shorthand for the commands of CONTRIBUTING.md. Nothing depends on it: each recipe is one or two plain commands.
# just itself comes from npm: npm install -g rust-just

set shell := ["bash", "-euo", "pipefail", "-c"]

rooms := "./actors/... ./raftactor/... ./storeactor/... ./watchactor/... ./leaseactor/... ./authactor/... ./gateway/... ./cmd/..."

# list the recipes
default:
    @just --list

# a local cluster of three: just dev, just dev --members 5
[positional-arguments]
dev *args:
    go run ./cmd/troupe dev "$@"

# formatting, vet, layering, tidy modules; golangci-lint too if it is there
check:
    @files=$(git ls-files '*.go' | xargs gofmt -l); [ -z "$files" ] || { echo "gofmt: $files"; exit 1; }
    go vet -pgo=off -tags slow,compat,long,kubernetes ./...
    go test -count=1 -run Layering ./actors
    for module in . cmd/packaging/{roots,etcdtools} integration/release/apidiff integration/peers{,/bench,/etcd35}; do (cd $module && go mod tidy -diff); done
    if command -v golangci-lint >/dev/null; then golangci-lint run --build-tags slow,compat,long,kubernetes --new-from-rev c285bf6; fi

# the default tier, which needs only Go: just test, just test ./raftactor/...
test packages="./...":
    go test -pgo=off -vet=off {{packages}}

# the default tier and the slow one, which also needs only Go: just slow, just slow ./integration/cluster/...
slow packages="./...":
    go test -pgo=off -vet=off -tags slow -p 3 -timeout 30m {{packages}}

# the tier that needs etcd and its tools, Chromium, npm, curl or promtool
compat:
    bash .ci/tier compat -p 3

# the tier of campaigns, with more seeds for the simulator and with the packages installed; about an hour
long: release release-test
    bash .ci/tier long -count=1 -timeout 0 -skip TestInstall_
    RAPID_SEED=0 go test -pgo=off -count=1 {{rooms}} ./authactor/...
    go test -count=1 ./raftactor/internal/walactor -wal.runs=1500
    go test -count=1 ./storeactor/internal/backend -backend.runs=1000
    go test -count=1 ./storeactor ./storeactor/internal/mvcc ./storeactor/internal/codec ./storeactor/internal/requestcheck -rapid.seed=0
    just sim runs=300
    just sim-cluster
    just differential
    just durability 12
    just archive
    just stability

# the race detector on the rooms
race packages=rooms:
    GORACE=halt_on_error=1 go test -pgo=off -race {{packages}}

# seeded runs: a whole member through crashes, watches, leases: just sim seed=17 runs=1; seed=0 walks through 1, 2, ...
sim *args:
    seed=0; runs=200; for a in {{args}}; do case $a in seed=*) seed=${a#seed=};; runs=*) runs=${a#runs=};; esac; done; \
    go test -count=1 -v -timeout 60m ./cmd/internal/clustersim -run Crashes -sim.seed=$((seed ? seed : 1)) -sim.runs=$runs; \
    go test -count=1 ./watchactor -run TestStreams -watch.seed=$seed -watch.runs=$runs; \
    go test -count=1 ./leaseactor -run TestLeases -lease.seed=$seed -lease.runs=$runs

# Coverage counts only in a package and those beside it. With all dependencies, as in go test -fuzz, it is ten times slower.
# fuzz one target, or each in turn: just fuzz target=FuzzName time=60s
fuzz *args:
    target=.; time=30s; for a in {{args}}; do case $a in target=*) target=${a#target=};; time=*) time=${a#time=};; esac; done; \
    grep -rl --include='*_test.go' '^func Fuzz' . | xargs -n1 dirname | sort -u | while read -r dir; do \
        sed -n 's/^func \(Fuzz[^(]*\).*/\1/p' "$dir"/*_test.go | { grep -E "$target" || true; } | while read -r name; do \
            echo "== $dir $name"; go test -C "$dir" -tags compat -pgo=off -gcflags='../...=-d=libfuzzer' -timeout 0 -run '^$' -args \
                -test.fuzz "^$name\$" -test.fuzztime "$time" -test.fuzzminimizetime 20x \
                -test.fuzzcachedir "$(go env GOCACHE)/fuzz/troupe/$dir"; done; done

# Also the same raft entries, longer: entries-seed=N entries-steps=M, where seed 0 takes fixed seeds and a new one.
# the same random calls to troupe and etcd: just differential minutes=10, or seed=N
differential *args:
    minutes=1; seed=0; es=0; steps=4000; for a in {{args}}; do case $a in minutes=*) minutes=${a#minutes=};; \
    seed=*) seed=${a#seed=};; entries-seed=*) es=${a#entries-seed=};; entries-steps=*) steps=${a#entries-steps=};; \
    *) echo "unknown argument: $a"; exit 1;; esac; done; \
    go test -tags compat -count=1 -v -timeout 0 ./integration/api/differential -differential.minutes=$minutes -differential.seed=$seed; \
    go test -tags compat -count=1 -v ./integration/api/entries -entries.fresh -entries.seed=$es -entries.steps=$steps

# everything that clients do at once, then the look for what is left behind: just storm minutes=30
storm *args:
    minutes=1; for a in {{args}}; do case $a in minutes=*) minutes=${a#minutes=};; esac; done; \
    go test -tags long -count=1 -v -timeout $((minutes * 4 + 10))m ./integration/campaign/storm -storm.minutes=$minutes

# clusters under load through kills, pauses and partitions: just chaos minutes=20 seed=17; etcd35=true mixes in etcd 3.5
chaos *args:
    flags=(-chaos.minutes=20); for a in {{args}}; do flags+=("-chaos.$a"); done; \
    go test -tags long -count=1 -v -timeout 0 ./integration/campaign/chaos "${flags[@]}"

# every guarantee, with callers that time out and try again: just guarantees faults=300 seed=17 server=etcd run=Planted
guarantees *args:
    flags=(-run=TestGuarantees -guarantees.faults=300 -guarantees.clusters=3); for a in {{args}}; do case $a in run=*) flags+=("-$a");; \
    *) flags+=("-guarantees.$a");; esac; done; \
    go test -pgo=off -vet=off -tags long -count=1 -v -timeout 0 ./integration/campaign/guarantees "${flags[@]}"

# members with --initial-cluster-state=auto lose their data under load: just wipes rounds=50 megabytes=100 seed=17
wipes *args:
    flags=(-wipes.rounds=50 -wipes.megabytes=100 -wipes.ttl=10 -wipes.defaults); for a in {{args}}; do flags+=("-wipes.$a"); done; \
    go test -pgo=off -tags slow -count=1 -v -timeout 0 ./integration/cluster/auto -run Wipes "${flags[@]}"

# the same scenarios on troupe and etcd, over bad links (Linux; see integration/campaign/parity): just parity seed=1 count=150
parity *args:
    flags=(-parity.count=40); for a in {{args}}; do flags+=("-parity.$a"); done; \
    go test -pgo=off -tags long -count=1 -v -timeout 0 ./integration/campaign/parity -run Parity "${flags[@]}"

# the npm client and Debian's python3-etcd3 and python3-etcd3gw through a lost quorum, a leader change and a stalled disk
clients:
    go test -pgo=off -tags long -count=1 -v ./integration/api/npmclient

# five floods at once on a member in a cgroup of 256 MiB, also with full caches, ten times, as root: just floods 1 lent
floods count="10" subtest="":
    go test -pgo=off -tags long -count={{count}} -v -timeout 0 ./integration/bench/internal/floods -run 'SmallContainer/{{subtest}}'

# six loads at three times the size that kills etcd, on a member in a cgroup of 256 MiB, as root: just overload lists
overload load="":
    go test -pgo=off -tags long -count=1 -v ./integration/bench/internal/capacity -run 'Overload/{{load}}'

# power cuts on real file systems, as root: just powercut cuts=500 fs=xfs seed=17 clusters=3
powercut *args:
    flags=(-powercut.cuts=500 -parallel=3); for a in {{args}}; do case $a in clusters=*) flags+=("-parallel=${a#clusters=}");; \
    *) flags+=("-powercut.$a");; esac; done; \
    go test -pgo=off -tags long -count=1 -v -timeout 0 ./integration/campaign/powercut "${flags[@]}"

# damaged files on one member of three, and on a sole member: just damage faults=300 sole=100 seed=17 clusters=6 keep=/tmp/failed
damage *args:
    flags=(-damage.faults=300 -damage.sole=100); for a in {{args}}; do case $a in clusters=*) flags+=("-parallel=${a#clusters=}");; \
    *) flags+=("-damage.$a");; esac; done; \
    go test -pgo=off -tags long -count=1 -v -timeout 0 ./integration/campaign/damage "${flags[@]}"

# halve and double members' memory limits under load (needs a cgroup): just resize changes=100 seed=17
resize *args:
    flags=(-resize.changes=100); for a in {{args}}; do flags+=("-resize.$a"); done; \
    go test -pgo=off -tags long -count=1 -v -timeout 0 ./integration/campaign/resize "${flags[@]}"

# a damaged database, and a member that is down, behind, slow or lost: just double-faults rounds=100 seed=17 clusters=6
double-faults *args:
    flags=(-doublefaults.rounds=100); for a in {{args}}; do case $a in clusters=*) flags+=("-parallel=${a#clusters=}");; \
    *) flags+=("-doublefaults.$a");; esac; done; \
    go test -pgo=off -tags long -count=1 -v -timeout 0 ./integration/campaign/doublefaults "${flags[@]}"

# fail each file operation of a start, a repair and a scrub in turn: just sweep run=Start/alone first=40 last=60 clusters=6
sweep *args:
    flags=(-sweep.stride=1); for a in {{args}}; do case $a in clusters=*) flags+=("-parallel=${a#clusters=}");; \
    run=*) flags+=("-$a");; *) flags+=("-sweep.$a");; esac; done; \
    go test -pgo=off -tags long -count=1 -v -timeout 0 ./integration/campaign/sweep "${flags[@]}"

# a lock never has two owners when a living leader is taken for dead: just failover rounds=30
failover rounds="30":
    rounds={{rounds}}; go test -tags slow -count=1 -v -timeout 0 ./integration/cluster/failover -run Lock -failover.rounds=${rounds#rounds=}

# leaders are killed, frozen, cut off and paused under writes: just leader-failures count=200 mixed=24 clusters=4
leader-failures *args:
    flags=(-failures.count=200 -failures.mixed=24 -failures.clusters=4); for a in {{args}}; do flags+=("-failures.$a"); done; \
    go test -pgo=off -vet=off -tags long -count=1 -v -timeout 0 ./integration/campaign/leaderfailures "${flags[@]}"

# seven members, and three far apart, under load without an election: just stability minutes=5 puts=200
stability *args:
    flags=(-failover.minutes=5); for a in {{args}}; do flags+=("-failover.$a"); done; \
    go test -tags slow -count=1 -v -timeout 0 -parallel 3 ./integration/cluster/failover -run Stability "${flags[@]}"

# the manual under systemd, podman, kubeadm and real kubelets (root): just platforms, just platforms release=dist run=Debian
[positional-arguments]
platforms *args:
    flags=(); for a; do case $a in run=*) flags+=("-$a");; *) flags+=("-platforms.$a");; esac; done; \
    go test -pgo=off -vet=off -tags kubernetes -count=1 -v -parallel 16 -timeout 2h ./integration/campaign/platforms "${flags[@]}"

# the Helm chart: lint and flags, then its part of `just platforms`; on your own cluster: just chart kubeconfig=FILE
[positional-arguments]
chart *args:
    go test -pgo=off -tags kubernetes -count=1 ./cmd/troupe -run Chart
    just platforms run=Chart "$@"

# kill -9 under load, the long form
durability rounds="100":
    go test -count=1 -v -timeout 30m ./integration/storage/durability -durability.rounds={{rounds}}

# The situations that hurt: just bench scenario=all, just bench scenario=a,c scale=0.1. Every flag of integration/bench is
# a name here. Clusters: just bench nodes=3, just bench scenario=snapshot.
# Large clusters and databases: just bench scenario=kubernetes-5k phases=load,hash; also -15k, -30k and -50k.
# troupe and etcd alternating in one run: just bench rows=put-100 rounds=7 out=docs/benchmarks.md
bench *args:
    flags=(); for a in {{args}}; do case $a in -*) flags+=("$a");; *=*) flags+=("-${a%%=*}" "${a#*=}");; *) flags+=("$a");; \
    esac; done; go run ./integration/bench "${flags[@]}"

# measure the tables of docs/benchmarks.md anew, and copy the headlines to the README; needs an idle machine
tables *args:
    for table in 'scenario=pipeline nodes=3 rows=guarded,get scale=0.3'{,' -tls'} {rounds=3,'nodes=3 rounds=1'}' scale=0.3' \
        scenario={'b,c,e,f',workloads,snapshot,idle-tls,auth-logins}' rounds=3' scenario={scale,failover,slow-disk,capacity} \
        'scenario=growth -settle=false' 'scenario=oversized only=troupe' \
        'scenario=floods rows=modest length=5s' \
        'scenario=kubernetes-5k compactions=2 phases=load,hash,restart' \
        'scenario=kubernetes-15k compactions=2 down=20s outlast=0.1 only=troupe' \
        scenario=kubernetes-{30k,50k}' compactions=2 phases=load only=troupe'; \
        do just bench $table out=docs/benchmarks.md {{args}}; done
    just bench scenario=thresholds rounds=3 -settle=false out=integration/bench/README.md {{args}}
    just bench -readme

# take anew the profile that the compiler optimises the daemon with, when what is hot has changed
pgo:
    go run ./integration/bench -pgo cmd/troupe/default.pgo

# coverage of the rooms
cover packages=rooms:
    go test -pgo=off -coverprofile=/tmp/troupe-cover.out {{packages}}
    go tool cover -func=/tmp/troupe-cover.out | tail -1

# generate the wire types again (protoc and protoc-gen-go must be on the PATH)
proto:
    go generate ./proto

# the gate, exactly as CI runs it, or some of its steps: just ci, just ci lint race
ci *steps:
    bash .ci/run {{steps}}

# the checks that are too long for the gate, or some of them: just full, just full campaigns
full *steps:
    bash .ci/full {{steps}}

# rolling restarts under clientv3 load, with etcd's failures for comparison
restarts count="30":
    go test -tags compat,long -count=1 -v -timeout 30m ./integration/cluster/restarts -run Rolling -restarts {{count}}

# peak memory of saving and restoring a large backup (Linux; needs four times the size on disk)
backup-memory megabytes="2000":
    go test -tags compat,long -count=1 -v -timeout 30m ./integration/storage/backup -run Memory -backup.megabytes {{megabytes}}

# continuous backup: etcd on 20 restores from each kind of store, and what a disaster loses: just archive seed=17
archive *args:
    flags=(-archive.restores=20); for a in {{args}}; do flags+=("-archive.$a"); done; \
    go test -pgo=off -tags compat,long -count=1 -v -timeout 30m ./integration/storage/archive "${flags[@]}"

# simulated clusters under faults: just sim-cluster seed=1000 runs=5000; replay one with seed=17 runs=1 log=true
sim-cluster *args:
    seed=1; runs=500; log=false; for a in {{args}}; do case $a in seed=*) seed=${a#seed=};; runs=*) runs=${a#runs=};; log=*) log=${a#log=};; esac; done; \
    go test -count=1 -v -timeout 60m ./cmd/internal/clustersim -run 'Seeds|Forming$|Accidents$' -sim.seed=$seed -sim.runs=$runs -sim.log=$log

# simulated failures of the leader, and then the planted mistakes: just sim-failover seed=1 runs=10000
sim-failover *args:
    flags=(-sim.runs=10000); for a in {{args}}; do flags+=("-sim.$a"); done; \
    go test -pgo=off -vet=off -tags slow,long -count=1 -v -timeout 0 ./cmd/internal/clustersim -run 'Failover|Planted' "${flags[@]}"

# archives, Debian packages, container images, the chart and SBOMs in dist/: just release, just release linux/amd64
release *platforms:
    cmd/packaging/release {{platforms}}

# build HEAD's release twice, under different conditions, and compare every file: just release-reproduce linux/amd64
release-reproduce *platforms:
    cmd/packaging/reproduce {{platforms}}

# install what `just release` built, and run three members from each form (Linux; the .deb needs root)
release-test:
    go test -tags compat,long -count=1 -v -timeout 30m ./integration/release/packaging -release.dir="$(realpath "${RELEASE_DIR:-dist}")"

# govulncheck over every shipped program; needs Go's vulnerability database, or the URL of a mirror
vulncheck *database:
    cmd/packaging/vulncheck {{database}}
