package actors_test

import (
	"fmt"
	"path"
	"slices"
	"strings"
)

// layers orders the packages in some folders. A package imports only its own sub-packages and lower layers. The name ""
// is the folder's own package, and one that is not listed is the lowest. An "internal/" in a path does not count.
var layers = map[string][][]string{
	"": {
		{"proto", "actors"}, {"raftactor", "storeactor", "watchactor", "leaseactor", "authactor"}, {"gateway"}, {"cmd"},
		{"integration"},
	},
	"storeactor": {
		{"dbfile", "keytree", "metricset", "valuecache"},
		{"schema"}, {"checksum"}, {"boltfile", "modelfile", "keyspace"}, {"storetest"},
		{"requestcheck", "applymetrics", "codec"},
		{"dbread"}, {"mvcc", "salvage"}, {"backend"}, {"caretaker"}, {""}, {"filetest"},
	},
	"raftactor/internal": {
		{"wal", "snapdb", "promotion", "placement", "forwarding"}, {"rafterr"}, {"fixture"}, {"limits"}, {"membership"},
		{"logentry"}, {"walactor"}, {"raftcore", "versionsactor", "recovery"}, {"applyactor"},
	},
	"gateway": {
		{"serving", "nospace", "usage"}, {"conn", "clusterview", "upstream", "fair"}, {"admission"},
		{"rpcerr", "httpserver"},
		{"wire", "telemetry", "lockqueue"}, {"intake"}, {"guard"}, {"concurrency"}, {"api"}, {"pages", "jsonapi"}, {""},
	},
	"cmd/node": {
		{"autobootstrap"}, {"member"}, {"startupserver"},
		{"certs", "discovery", "forward", "hashcheck", "peers", "process"}, {"config", "protections", "samedata"},
		{"bootstrap", "sockets"}, {"datafiles"}, {"backuprules", "repair"}, {"start"}, {""},
	},
	"cmd/internal/backup": {
		{"objectstore"}, {"continuous"}, {"replay"}, {"snapshotfile"}, {"snapshotactor"}, {"backupactor"},
	},
}

// upwardImports are the test files that may import one package of a higher layer: path -> imported package.
var upwardImports = map[string]string{
	// The gateway's tests get their readiness from a real member actor, as the gateway does in the daemon.
	"gateway/member_test.go": module + "/cmd/node/member",
}

// layerOf returns the name under which folder holds a package, and its layer.
func layerOf(folder, pkg string) (name string, layer int) {
	rest := strings.TrimPrefix(strings.TrimPrefix(pkg, folder), "/")
	name, _, _ = strings.Cut(strings.TrimPrefix(rest, "internal/"), "/")
	return name, slices.IndexFunc(layers[folder], func(names []string) bool { return slices.Contains(names, name) })
}

// checkImports enforces who may import whom.
func checkImports(s source) (findings []string) {
	if path.Ext(s.path) != ".go" {
		return nil
	}
	imports, broken := importsOf(s)
	if broken != "" {
		return []string{broken}
	}
	if _, layer := layerOf("", s.path); layer < 0 || within(s.path, "internal") {
		return []string{"is in a folder that is not one of the top-level folders: move it into one"}
	}
	for _, p := range imports {
		if upwardImports[s.path] == p {
			continue
		}
		if f := checkImport(path.Dir(s.path), p); f != "" {
			findings = append(findings, f)
		}
	}
	return findings
}

func checkImport(pkg, imported string) string {
	top, _, _ := strings.Cut(pkg, "/")
	switch {
	case within(imported, protoactor) && pkg != "actors":
		return fmt.Sprintf("imports %s; only package actors may: use actors.System, actors.Ref and actors.Reply", imported)
	case within(imported, protoactor) && imported != protoactor+"/actor":
		return fmt.Sprintf("imports %s; only the library's actor package is sound: write what you need in actors", imported)
	case strings.HasSuffix(top, "actor") && within(imported, "google.golang.org/grpc"):
		return fmt.Sprintf("imports %s; actors do not know gRPC: return an error of your own, and let gateway map it",
			imported)
	}
	ours, found := strings.CutPrefix(imported, module+"/")
	if !found {
		return ""
	}
	for folder := range layers {
		if folder != "" && (!within(pkg, folder) || !within(ours, folder)) {
			continue
		}
		from, fromLayer := layerOf(folder, pkg)
		if to, toLayer := layerOf(folder, ours); from != to && toLayer >= fromLayer {
			return fmt.Sprintf("imports %s, which is not lower in layers[%q]: declare the small interface that you need, "+
				"and let a higher package pass it in", imported, folder)
		}
	}
	return ""
}
