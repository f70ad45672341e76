//go:build long

package portability

import (
	"bytes"
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const root = "../../.."

func TestPlatforms_OfTheManualPassTheTypeCheck(t *testing.T) {
	page, err := os.ReadFile(filepath.Join(root, "docs/installing.md"))
	must(t, err)
	_, section, _ := strings.Cut(string(page), "\n## Platforms\n")
	section, _, _ = strings.Cut(section, "\n## ")
	platforms := regexp.MustCompile("`(\\w+)/(\\w+)`").FindAllStringSubmatch(section, -1)
	if len(platforms) == 0 {
		t.Fatal("the manual names no platform")
	}
	for _, platform := range platforms {
		t.Run(platform[1]+"-"+platform[2], func(t *testing.T) { typeCheck(t, platform[1], platform[2]) })
	}
}

// listedPackage is an entry of go list. The path of a package that is compiled for a test ends in " [NAME.test]".
type listedPackage struct {
	ImportPath, Dir string
	GoFiles         []string
	ImportMap       map[string]string
	checked         map[string]*types.Package
}

// Import implements types.Importer. go list names every package after its imports.
func (p *listedPackage) Import(path string) (*types.Package, error) {
	if mapped, ok := p.ImportMap[path]; ok {
		path = mapped
	}
	return p.checked[path], nil
}

func typeCheck(t *testing.T, system, arch string) {
	list := exec.Command("go", "list", "-deps", "-test", "-json=ImportPath,Dir,GoFiles,ImportMap", "./...")
	list.Dir = root
	list.Env = append(os.Environ(), "GOOS="+system, "GOARCH="+arch, "CGO_ENABLED=0")
	list.Stderr = t.Output()
	out, err := list.Output()
	must(t, err)
	positions := token.NewFileSet()
	checked := map[string]*types.Package{"unsafe": types.Unsafe}
	for entries := json.NewDecoder(bytes.NewReader(out)); entries.More(); {
		p := &listedPackage{checked: checked}
		must(t, entries.Decode(p))
		path, _, _ := strings.Cut(p.ImportPath, " ")
		if path == "unsafe" || strings.HasSuffix(path, ".test") {
			continue
		}
		var files []*ast.File
		for _, name := range p.GoFiles {
			file, err := parser.ParseFile(positions, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
			must(t, err)
			files = append(files, file)
		}
		config := types.Config{
			Importer:         p,
			Sizes:            types.SizesFor("gc", arch),
			IgnoreFuncBodies: !strings.HasPrefix(path, "troupe/"),
			Error:            func(err error) { t.Error(err) },
		}
		checked[p.ImportPath], _ = config.Check(path, positions, files, nil) // Error has reported it
	}
	if checked["troupe/cmd/troupe"] == nil {
		t.Error("the daemon was not checked")
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
