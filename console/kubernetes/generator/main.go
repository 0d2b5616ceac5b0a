// Prints the schema that the console uses to decode Kubernetes objects. src/value/kubernetes/schema.ts describes it.
//
// The generator reads the Go types, because the .proto files lack JSON names, inlining and omission rules.
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"go/ast"
	"log"
	"maps"
	"path"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// The version of k8s.io/api and k8s.io/apimachinery. Version 0.N belongs to Kubernetes 1.N.
const version = "v0.38.0"

const meta = "k8s.io/apimachinery/pkg/apis/meta/v1"

// The types with a custom JSON encoding, which src/value/kubernetes/scalars.ts implements.
var custom = map[string]string{
	meta + ".Time":      "Time",
	meta + ".MicroTime": "MicroTime",
	meta + ".Duration":  "Duration",
	meta + ".FieldsV1":  "JSON",
	"k8s.io/apimachinery/pkg/runtime.RawExtension":    "JSON",
	"k8s.io/apimachinery/pkg/api/resource.Quantity":   "Quantity",
	"k8s.io/apimachinery/pkg/util/intstr.IntOrString": "IntOrString",
}

// A field's JSON name, type and omission rule.
type field [3]string

type generator struct {
	source
	messages map[string]map[int]field
}

func main() {
	testdata := flag.Bool("testdata", false, "print the directory of upstream's example objects instead")
	flag.Parse()
	if *testdata {
		fmt.Println(filepath.Join(download("k8s.io/api"), "testdata", "HEAD"))
		return
	}
	g := generator{load("k8s.io/api", "k8s.io/apimachinery"), map[string]map[int]field{}}
	kinds := map[string]string{}
	for name, declared := range g.types {
		if strings.HasPrefix(name, "k8s.io/api/") && declared.embeds("TypeMeta") && declared.embeds("ObjectMeta") {
			kinds[path.Join(g.groups[declared.pkg], path.Base(declared.pkg), declared.Name.Name)] = g.named(name)
		}
	}
	credit := "Generated from k8s.io/api and k8s.io/apimachinery " + version +
		". Copyright The Kubernetes Authors. Licensed under the Apache License, Version 2.0."
	fmt.Printf("{\n\"source\":%q,\n\"kinds\":%s,\n\"messages\":%s\n}\n", credit, lines(kinds), lines(g.messages))
}

// Returns the schema's name for a declared type, and adds the messages that it needs.
func (g generator) named(name string) string {
	if scalar, ok := custom[name]; ok {
		return scalar
	}
	declared, ok := g.types[name]
	if !ok || g.marshalers[name] {
		log.Fatalf("cannot derive the encoding of %s; add it to the custom types and to scalars.ts", name)
	}
	structure, ok := declared.Type.(*ast.StructType)
	if !ok {
		return g.typeOf(declared.Type, declared)
	}
	short := path.Base(path.Dir(name)) + "/" + path.Base(name)
	if g.messages[short] == nil {
		g.messages[short] = map[int]field{}
		for _, member := range structure.Fields.List {
			g.addField(g.messages[short], member, declared)
		}
	}
	return short
}

func (g generator) addField(message map[int]field, member *ast.Field, in declaration) {
	if member.Tag == nil {
		return
	}
	tag := reflect.StructTag(must(strconv.Unquote(member.Tag.Value)))
	protobuf, options := strings.Split(tag.Get("protobuf"), ","), strings.Split(tag.Get("json"), ",")
	if len(protobuf) < 2 {
		return
	}
	name, omit := options[0], ""
	if name == "" && len(member.Names) > 0 {
		name = member.Names[0].Name
	}
	for _, rule := range []string{"omitempty", "omitzero"} {
		if slices.Contains(options[1:], rule) {
			omit = rule
		}
	}
	message[must(strconv.Atoi(protobuf[1]))] = field{name, g.typeOf(member.Type, in), omit}
}

func (g generator) typeOf(expression ast.Expr, in declaration) string {
	switch node := expression.(type) {
	case *ast.StarExpr:
		return "*" + g.typeOf(node.X, in)
	case *ast.ArrayType:
		if element := g.typeOf(node.Elt, in); element != "byte" {
			return "[]" + strings.TrimPrefix(element, "*")
		}
		return "bytes"
	case *ast.MapType:
		// Protobuf has no maps of lists, so Kubernetes wraps such a list in a message.
		return "{}" + strings.Replace(g.typeOf(node.Value, in), "[]string", "Strings", 1)
	case *ast.SelectorExpr:
		return g.named(in.imports[fmt.Sprint(node.X)] + "." + node.Sel.Name)
	case *ast.Ident:
		if slices.Contains([]string{"string", "bool", "byte", "int32", "int64"}, node.Name) {
			return node.Name
		}
		return g.named(in.pkg + "." + node.Name)
	}
	panic(fmt.Sprintf("%s.%s uses an unsupported %T", in.pkg, in.Name, expression))
}

// Encodes a JSON object with one sorted entry per line, so that an upgrade has a readable diff.
func lines[T any](entries map[string]T) string {
	var out []string
	for _, key := range slices.Sorted(maps.Keys(entries)) {
		out = append(out, fmt.Sprintf("%q:%s", key, must(json.Marshal(entries[key]))))
	}
	return "{\n" + strings.Join(out, ",\n") + "\n}"
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
