// Command apidiff prints the incompatible changes from the exported API of each old copy of a module to that of the
// new one, and fails if there are any.
//
// It differs from golang.org/x/exp/cmd/apidiff in two ways. A type may move to another package if it leaves an alias;
// its fields and methods are compared all the same. And an internal package, which no other program could import, may
// move if movedInternal lists it.
//
// Usage: apidiff OLD_DIR... NEW_DIR
package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"log"
	"os"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/packages"
)

// versionRaised reports whether a change is to the value of troupe's version, or to the patch release of etcd that it
// matches. Both rise from release to release.
func versionRaised(message string) bool {
	return strings.HasPrefix(message, "./cmd/node.Version: value changed from ") ||
		strings.HasPrefix(message, "./cmd/node.CompatibleVersion: value changed from ") &&
			strings.Count(message, `"3.7.`) == 2
}

// movedInternal has the new path of each internal package whose types a release showed in its API.
var movedInternal = map[string]string{
	"troupe/internal/member":             "troupe/gateway/member",
	"troupe/internal/serving":            "troupe/gateway/serving",
	"troupe/internal/archivehealth":      "troupe/proto/archivehealth",
	"troupe/gateway/internal/backend":    "troupe/gateway/internal/upstream",
	"troupe/raftactor/internal/versions": "troupe/raftactor/internal/versionsactor",
}

func main() {
	log.SetFlags(0)
	log.SetPrefix("apidiff: ")
	if len(os.Args) < 3 {
		log.Fatal("usage: apidiff OLD_DIR... NEW_DIR")
	}
	last, failed := len(os.Args)-1, false
	for _, old := range os.Args[1:last] {
		// Each comparison loads the new copy afresh, because undoMoves changes its types.
		found, err := breaks(old, os.Args[last])
		if err != nil {
			log.Fatal(err)
		}
		if len(found) > 0 {
			log.Print("incompatible changes since ", old, ":\n", strings.Join(found, "\n"))
			failed = true
		}
	}
	if failed {
		os.Exit(1)
	}
}

func breaks(oldDir, newDir string) ([]string, error) {
	before, err := load(oldDir)
	if err != nil {
		return nil, err
	}
	after, err := load(newDir)
	if err != nil {
		return nil, err
	}
	if before.Path != after.Path {
		return []string{fmt.Sprintf("module path: changed from %s to %s", before.Path, after.Path)}, nil
	}
	undoInternalMoves(before, after)
	for _, old := range before.Packages {
		for _, current := range after.Packages {
			if old.Path() == current.Path() {
				undoMoves(old, current)
			}
		}
	}
	var found []string
	for _, change := range apidiff.ModuleChanges(before, after).Changes {
		if !change.Compatible && !versionRaised(change.Message) {
			found = append(found, change.Message)
		}
	}
	return found, nil
}

// load returns the public packages of the module in dir. It reads their declarations and those of their dependencies
// from source, because export data would take a compilation of each release.
func load(dir string) (*apidiff.Module, error) {
	const mode = packages.NeedName | packages.NeedTypes | packages.NeedImports | packages.NeedDeps | packages.NeedModule
	all, err := packages.Load(&packages.Config{
		Dir: dir, Mode: mode, ParseFile: parseDeclarations, Env: append(os.Environ(), "CGO_ENABLED=0"),
	}, "./...")
	if err != nil {
		return nil, fmt.Errorf("load %s: %w", dir, err)
	}
	packages.Visit(all, nil, func(p *packages.Package) { p.Errors = slices.DeleteFunc(p.Errors, isUnusedImport) })
	if packages.PrintErrors(all) > 0 || len(all) == 0 {
		return nil, fmt.Errorf("%s holds no module that compiles", dir)
	}
	module := &apidiff.Module{Path: all[0].Module.Path}
	for _, p := range all {
		if !strings.Contains(p.PkgPath+"/", "/internal/") {
			module.Packages = append(module.Packages, p.Types)
		}
	}
	return module, nil
}

// parseDeclarations parses a file and replaces each function's body with "for {}", which fits any signature.
func parseDeclarations(files *token.FileSet, name string, source []byte) (*ast.File, error) {
	file, err := parser.ParseFile(files, name, source, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	for _, declaration := range file.Decls {
		if f, ok := declaration.(*ast.FuncDecl); ok && f.Body != nil {
			f.Body.List = []ast.Stmt{&ast.ForStmt{For: f.Body.Lbrace, Body: &ast.BlockStmt{}}}
		}
	}
	return file, nil
}

// isUnusedImport recognizes the error about an import that only the removed bodies used.
func isUnusedImport(e packages.Error) bool {
	return strings.Contains(e.Msg, " imported ") && strings.HasSuffix(e.Msg, " and not used")
}

// undoMoves gives each type that old declared, and that current only aliases, its old package and name back.
// The library matches types by these, and looks only into the types of the package that it compares. An
// internal type that old aliased counts as declared by old, because programs know it by that name alone.
func undoMoves(old, current *types.Package) {
	for _, name := range old.Scope().Names() {
		declared, ok := old.Scope().Lookup(name).(*types.TypeName)
		if !ok || !declared.Exported() {
			continue
		}
		if declared.IsAlias() {
			target, ok := types.Unalias(declared.Type()).(*types.Named)
			if !ok || target.Obj().Pkg() == nil || !strings.Contains(target.Obj().Pkg().Path(), "/internal/") {
				continue
			}
			*target.Obj() = *types.NewTypeName(declared.Pos(), old, name, target)
		}
		alias, ok := current.Scope().Lookup(name).(*types.TypeName)
		if !ok {
			continue
		}
		if moved, ok := types.Unalias(alias.Type()).(*types.Named); ok && moved.Obj().Pkg() != current {
			*moved.Obj() = *types.NewTypeName(alias.Pos(), current, name, moved)
		}
	}
}

// undoInternalMoves gives the types of the packages in movedInternal the package that they had in before.
func undoInternalMoves(before, after *apidiff.Module) {
	current := imported(after)
	for path, old := range imported(before) {
		moved := current[movedInternal[path]]
		if moved == nil {
			continue
		}
		for _, name := range moved.Scope().Names() {
			if declared, ok := moved.Scope().Lookup(name).(*types.TypeName); ok {
				*declared = *types.NewTypeName(declared.Pos(), old, name, declared.Type())
			}
		}
	}
}

// imported returns what the public packages import, directly or not, by path.
func imported(m *apidiff.Module) map[string]*types.Package {
	all := map[string]*types.Package{}
	for queue := slices.Clone(m.Packages); len(queue) > 0; queue = queue[1:] {
		for _, i := range queue[0].Imports() {
			if all[i.Path()] == nil {
				all[i.Path()], queue = i, append(queue, i)
			}
		}
	}
	return all
}
