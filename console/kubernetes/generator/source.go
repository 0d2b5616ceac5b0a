// Downloads Go modules and indexes their declarations. Parsing takes seconds, whereas compiling them takes minutes.

package main

import (
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"log"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

type source struct {
	// The types, by import path and name.
	types map[string]declaration
	// The types that have a MarshalJSON method.
	marshalers map[string]bool
	// The API group of each package.
	groups map[string]string
}

type declaration struct {
	*ast.TypeSpec
	pkg     string
	imports map[string]string
}

func load(modules ...string) source {
	s := source{map[string]declaration{}, map[string]bool{}, map[string]string{}}
	for _, module := range modules {
		root := download(module)
		err := fs.WalkDir(os.DirFS(root), ".", func(name string, _ fs.DirEntry, err error) error {
			if path.Ext(name) == ".go" && !strings.HasSuffix(name, "_test.go") && !strings.Contains(name, "generated") {
				file := must(parser.ParseFile(token.NewFileSet(), filepath.Join(root, name), nil, 0))
				s.add(path.Join(module, path.Dir(name)), file)
			}
			return err
		})
		if err != nil {
			log.Fatal(err)
		}
	}
	return s
}

// Returns a module's directory in Go's cache.
func download(module string) string {
	var found struct{ Dir string }
	out, err := exec.Command("go", "mod", "download", "-json", module+"@"+version).Output()
	if err != nil || json.Unmarshal(out, &found) != nil {
		log.Fatalf("cannot download %s: %v\n%s", module, err, out)
	}
	return found.Dir
}

func (s source) add(pkg string, file *ast.File) {
	imports := map[string]string{}
	ast.Inspect(file, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.ImportSpec:
			imported := must(strconv.Unquote(node.Path.Value))
			if node.Name != nil {
				imports[node.Name.Name] = imported
			} else {
				imports[path.Base(imported)] = imported
			}
		case *ast.TypeSpec:
			s.types[pkg+"."+node.Name.Name] = declaration{node, pkg, imports}
		case *ast.ValueSpec:
			if node.Names[0].Name == "GroupName" {
				s.groups[pkg] = must(strconv.Unquote(types.ExprString(node.Values[0])))
			}
		case *ast.FuncDecl:
			if node.Name.Name == "MarshalJSON" && node.Recv != nil {
				s.marshalers[pkg+"."+strings.TrimPrefix(types.ExprString(node.Recv.List[0].Type), "*")] = true
			}
			return false
		}
		return true
	})
}

// Reports whether the type is a struct that embeds an imported type with this name.
func (d declaration) embeds(name string) bool {
	structure, ok := d.Type.(*ast.StructType)
	return ok && slices.ContainsFunc(structure.Fields.List, func(member *ast.Field) bool {
		return len(member.Names) == 0 && strings.HasSuffix(types.ExprString(member.Type), "."+name)
	})
}
