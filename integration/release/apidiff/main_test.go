package main

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/fstest"
)

const (
	declarations = "type T struct{ Field int }; func (T) Method() {}; type I interface{ Get() T }"
	aliases      = `import "m/internal/moved"; type T = moved.T; type I = moved.I`
)

func module(t *testing.T, public, internal string) string {
	t.Helper()
	dir := t.TempDir()
	err := os.CopyFS(dir, fstest.MapFS{
		"go.mod":              {Data: []byte("module m\ngo 1.26\n")},
		"a/a.go":              {Data: []byte("package a; " + public)},
		"b/b.go":              {Data: []byte(`package b; import "m/a"; func Use(a.T) {}`)},
		"internal/moved/m.go": {Data: []byte("package moved; " + internal)},
	})
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestBreaks_MovedTypesAreStillCompared(t *testing.T) {
	old := module(t, declarations, "")
	for _, c := range []struct{ name, from, to, want string }{
		{"moved", "", "", ""},
		{"field added", "Field int", "Field, More int", ""},
		{"field removed", "Field int", "", "Field: removed"},
		{"field changed", "Field int", "Field string", "Field: changed"},
		{"method removed", "Method()", "method()", "Method: removed"},
		{"method changed", "Method()", "Method(int)", "Method: changed"},
		{"interface widened", "Get() T", "Get() T; Set()", "Set: added"},
		{"alias missing", "; type I = moved.I", "", "I: removed"},
	} {
		t.Run(c.name, func(t *testing.T) {
			edit := strings.NewReplacer(c.from, c.to).Replace
			found, err := breaks(old, module(t, edit(aliases), edit(declarations)))
			if err != nil {
				t.Fatal(err)
			}
			if got := strings.Join(found, "\n"); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func TestBreaks_ModuleThatDoesNotCompileIsAnError(t *testing.T) {
	if _, err := breaks(module(t, aliases, ""), module(t, declarations, "")); err == nil {
		t.Error("got no error")
	}
}

func TestBreaks_OnlyTheVersionMayChangeItsValue(t *testing.T) {
	withConstants := func(value string) string {
		dir := module(t, declarations, "")
		source := fmt.Sprintf("package node; const Version, Other = %q, %[1]q", value)
		if err := os.CopyFS(dir, fstest.MapFS{"cmd/node/node.go": {Data: []byte(source)}}); err != nil {
			t.Fatal(err)
		}
		return dir
	}
	found, err := breaks(withConstants("1"), withConstants("2"))
	if err != nil || len(found) != 1 || !strings.Contains(found[0], "Other: value changed") {
		t.Errorf("got %q and error %v, want only the change of Other", found, err)
	}
}

func TestBreaks_AnInternalTypeIsKnownByItsAlias(t *testing.T) {
	old := module(t, aliases, declarations)
	for internal, want := range map[string]int{declarations: 0, strings.Replace(declarations, "Field int", "", 1): 1} {
		renamed := module(t, strings.Replace(aliases, "moved.T", "moved.U", 1), strings.ReplaceAll(internal, "T", "U"))
		if found, err := breaks(old, renamed); err != nil || len(found) != want {
			t.Errorf("%s: got %q and error %v, want %d changes", internal, found, err, want)
		}
	}
}
