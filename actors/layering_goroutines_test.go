package actors_test

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path"
	"slices"
	"strings"
	"testing"
)

// socketLoops are the files whose goroutines read or write one connection to a peer, or wait for those that do.
var socketLoops = []string{
	"raftactor/transport/peer.go", "raftactor/transport/streamreader.go", "raftactor/transport/pipeline.go",
	"raftactor/transport/down.go", "raftactor/transport/transport.go",
	"raftactor/transport/internal/hedge/hedge.go", "raftactor/transport/internal/hedge/dial.go",
	"raftactor/transport/internal/hedge/headstart.go",
}

// TestLayering_ActorsStartNoGoroutine covers the five actor folders, and every other package that has a Behavior.
func TestLayering_ActorsStartNoGoroutine(t *testing.T) {
	files := slices.DeleteFunc(readModule(t, ".."), func(s source) bool {
		return path.Ext(s.path) != ".go" || strings.HasSuffix(s.path, "_test.go") || within(s.path, "actors")
	})
	hasActor := map[string]bool{}
	for _, s := range files {
		top, _, _ := strings.Cut(s.path, "/")
		if strings.HasSuffix(top, "actor") || strings.Contains(s.text, "actors.Self[") {
			hasActor[path.Dir(s.path)] = true
		}
	}
	if !hasActor["cmd/node/member"] {
		t.Fatal("the member actor was not recognized as an actor")
	}
	for _, s := range files {
		found := goroutinesOf(s)
		switch loop := slices.Contains(socketLoops, s.path); {
		case loop && len(found) == 0:
			t.Errorf("%s starts no goroutine: take it out of socketLoops", s.path)
		case !loop && hasActor[path.Dir(s.path)] && len(found) > 0:
			t.Errorf("%s starts a goroutine in %s: make it a job, with actors.Self.Go", s.path, strings.Join(found, ", "))
		}
	}
}

// goroutinesOf finds the goroutines that may outlive the function which starts them. A Go method counts unless it is
// called on a Self, or on a local variable on which the same function calls Wait.
func goroutinesOf(s source) (lines []string) {
	files := token.NewFileSet()
	f, err := parser.ParseFile(files, s.path, s.text, parser.SkipObjectResolution)
	if err != nil {
		return nil // reported by the imports rule
	}
	for _, d := range f.Decls {
		text := s.text[files.Position(d.Pos()).Offset:files.Position(d.End()).Offset]
		ast.Inspect(d, func(n ast.Node) bool {
			if _, isGo := n.(*ast.GoStmt); isGo || isUnownedGo(n, text) {
				lines = append(lines, fmt.Sprint("line ", files.Position(n.Pos()).Line))
			}
			return true
		})
	}
	return lines
}

func isUnownedGo(n ast.Node, function string) bool {
	call, ok := n.(*ast.CallExpr)
	if !ok {
		return false
	}
	method, ok := call.Fun.(*ast.SelectorExpr)
	if !ok || method.Sel.Name != "Go" {
		return false
	}
	receiver := types.ExprString(method.X)
	joined := strings.Contains(function, "var "+receiver+" ") && strings.Contains(function, receiver+".Wait()")
	return !joined && receiver != "self" && !strings.HasSuffix(receiver, ".self")
}

func TestLayering_FindsGoroutines(t *testing.T) {
	for body, want := range map[string]int{
		"go f()":                                        1,
		"a.sys.Go(f)":                                   1,
		"a.running.Go(f); a.running.Wait()":             1,
		"var all sync.WaitGroup; all.Go(f)":             1,
		"var all sync.WaitGroup; all.Go(f); all.Wait()": 0,
		"a.self.Go(job); self.Go(job)":                  0,
	} {
		if got := goroutinesOf(source{"a.go", "package x\nfunc f() { " + body + " }\n"}); len(got) != want {
			t.Errorf("%s: found %q", body, got)
		}
	}
}
