# Shorthand for the commands of CONTRIBUTING.md. just itself comes from npm: npm install -g rust-just

set shell := ["bash", "-euo", "pipefail", "-c"]
set positional-arguments

[private]
default:
    @just --list --unsorted

# a local cluster of three: just dev, just dev --members 5
dev *args:
    go run ./cmd/troupe dev "$@"

# go test, by default on all packages: just test ./raftactor/..., just test -tags slow ./integration/cluster/...
test *args="./...":
    go test -timeout 30m "$@"

# what CI runs, or some of its steps: just ci, just ci lint race
ci *steps:
    bash .ci/run "$@"

# the checks that are too long for CI, or some of them: just full, just full campaigns
full *steps:
    bash .ci/full "$@"

# list the campaigns, or run one: just campaign, just campaign storm minutes=5 seed=17
campaign *args:
    @go run ./integration/campaign "$@"

# the manual under systemd, podman, kubeadm and real kubelets (root): just platforms, just platforms run=Debian
platforms *args:
    @just campaign platforms "$@"

# search for faults with new seeds: just search minutes=60, just search only=powercut,fuzz, just search list
search *args:
    @go run ./integration/campaign search "$@"

# The situations that hurt: just bench scenario=all, just bench scenario=b,c scale=0.1. Every flag of integration/bench is
# a name here. Clusters: just bench scenario=pipeline nodes=3.
# Large clusters and databases: just bench scenario=kubernetes-5k phases=load,hash; also -2k, -30k and -50k.
# benchmark troupe beside etcd: just bench scenario=ordinary, just bench rows=put-100 rounds=7, just bench -list
bench *args:
    flags=(); for a in {{args}}; do case $a in -*) flags+=("$a");; *=*) flags+=("-${a%%=*}" "${a#*=}");; *) flags+=("$a");; \
    esac; done; go run ./integration/bench "${flags[@]}"

# measure the tables of docs/benchmarks.md and the benchmark's README anew, and copy the headlines; needs an idle machine
tables *args:
    for table in 'scenario=ordinary rounds=3' \
        'rounds=3 scale=0.3' 'scenario=pipeline nodes=3 rows=guarded,get scale=0.3 -tls' \
        scenario={failover,slow-disk,many-keys} 'scenario=floods rows=modest length=5s' \
        'scenario=kubernetes-5k compactions=2 phases=load,hash,restart' \
        'scenario=kubernetes-50k compactions=2 phases=load only=troupe'; \
        do just bench $table out=docs/benchmarks.md {{args}}; done
    for table in scenario={costs,growth,capacity,'oversized only=troupe','unread rounds=3'} \
        'scenario=pipeline nodes=3 rows=guarded,get scale=0.3' 'scenario=kubernetes-2k compactions=2 phases=load' \
        'scenario=kubernetes-30k compactions=2 phases=load only=troupe' scenario={kubernetes-reads,'b,c,e,f'}' rounds=3'; \
        do just bench $table out=integration/bench/README.md {{args}}; done
    just bench -readme

# archives, Debian packages, container images, the chart and SBOMs in dist/: just release, just release linux/amd64
release *platforms:
    cmd/packaging/release "$@"
