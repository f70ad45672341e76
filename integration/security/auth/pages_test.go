//go:build slow

package auth

import (
	"go/scanner"
	"go/token"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"troupe/integration/harness"
)

const troupePage = "etcd has no such page"

// pageCases are the HTTP routes of the client port outside the JSON gateway.
var pageCases = map[string]struct {
	level          level
	query, differs string
}{
	"/version": {}, "/metrics": {}, "/health": {}, "/livez": {}, "/livez/serializable_read": {},
	"/readyz": {}, "/readyz/data_corruption": {}, "/readyz/linearizable_read": {}, "/readyz/non_learner": {},
	"/readyz/serializable_read": {},

	"/readyz/peers":        {anyone, "", troupePage},
	"/readyz/disk":         {anyone, "", troupePage},
	"/readyz/space":        {anyone, "", troupePage},
	"/debug":               {rootOnly, "", troupePage},
	"/debug/":              {rootOnly, "", troupePage},
	"/debug/cluster":       {rootOnly, "", troupePage},
	"/debug/actors":        {rootOnly, "", troupePage},
	"/debug/clients":       {rootOnly, "", troupePage},
	"/debug/keyspace":      {rootOnly, "", troupePage},
	"/debug/loglevel":      {rootOnly, "", troupePage},
	"/debug/vars":          {anyone, "", ""},
	"/debug/pprof/":        {anyone, "", ""},
	"/debug/pprof/heap":    {anyone, "", ""},
	"/debug/pprof/cmdline": {anyone, "", ""},
	"/debug/pprof/symbol":  {anyone, "", ""},
	"/debug/pprof/profile": {anyone, "?seconds=1", ""},
	"/debug/pprof/trace":   {anyone, "?seconds=0.01", ""},
}

var (
	pathLiteral = regexp.MustCompile("^[\"`](?:[A-Z]+ )?(/[a-z][\\w/.{}-]*)[\"`]$")
	probeCheck  = regexp.MustCompile(`\[\+\](\w+) ok`)
)

// checkRouteCoverage requires a case for every path that the client port serves. A ServeMux cannot list its patterns,
// so the candidates are the string literals in the gateway's source and the checks that the probes list.
func checkRouteCoverage(t *testing.T, f *fixture) {
	candidates := pathsInSource(t)
	for _, probe := range []string{"/livez", "/readyz"} {
		_, body := f.root.get(t, probe+"?verbose")
		for _, match := range probeCheck.FindAllStringSubmatch(body, -1) {
			candidates = append(candidates, probe+"/"+match[1])
		}
	}
	var jsonRoutes []string
	for _, m := range methods() {
		jsonRoutes = append(jsonRoutes, m.routes...)
	}
	for _, known := range []string{"/debug/actors", "/readyz/non_learner", "/v3/kv/lease/revoke"} {
		if !slices.Contains(candidates, known) && !slices.Contains(jsonRoutes, known) {
			t.Errorf("route discovery missed %s", known)
		}
	}
	for _, path := range candidates {
		if _, found := pageCases[path]; found || slices.Contains(jsonRoutes, path) {
			continue
		}
		if code, _ := f.root.get(t, path); code != http.StatusNotFound {
			t.Errorf("%s returns %d but has no case: add it to pageCases", path, code)
		}
	}
}

func pathsInSource(t *testing.T) (paths []string) {
	t.Helper()
	root, err := harness.ModuleRoot()
	must(t, err)
	collect := func(name string, _ os.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
			return err
		}
		source, err := os.ReadFile(name)
		must(t, err)
		var s scanner.Scanner
		s.Init(token.NewFileSet().AddFile(name, -1, len(source)), source, nil, 0)
		for _, kind, text := s.Scan(); kind != token.EOF; _, kind, text = s.Scan() {
			if match := pathLiteral.FindStringSubmatch(text); match != nil {
				paths = append(paths, match[1])
			}
		}
		return nil
	}
	for _, dir := range []string{"gateway", "cmd/node/autobootstrap", "cmd/node/internal/startupserver"} {
		must(t, filepath.WalkDir(filepath.Join(root, dir), collect))
	}
	return paths
}
