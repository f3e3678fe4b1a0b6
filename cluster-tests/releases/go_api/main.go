// Writes the public API of the Go driver as a program, with one check on each line.
//
//	go run main.go CLIENT > api_test.go
//
// CLIENT is clients/go of the release. The program compiles only while each name has its type, and
// each constant its value. As usual in Go, a struct may get more fields.
package main

import (
	"fmt"
	"go/ast"
	"go/build"
	"go/format"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"log"
	"os"
	"path/filepath"
	"sort"
	"strings"
)

const (
	module = "quire.invalid/quire"
	zero   = "func zero[T any]() (value T) { return }"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func load(dir string) *types.Package {
	positions := token.NewFileSet()
	var files []*ast.File
	for _, name := range must(build.ImportDir(dir, 0)).GoFiles {
		files = append(files, must(parser.ParseFile(positions, filepath.Join(dir, name), nil, 0)))
	}
	config := types.Config{Importer: importer.ForCompiler(positions, "source", nil)}
	return must(config.Check(module, positions, files, nil))
}

type program struct {
	imports map[string]bool
	checks  []string
}

// spell returns the source of a type, and notes the packages that it needs.
func (p *program) spell(kind types.Type) string {
	return types.TypeString(kind, func(owner *types.Package) string {
		p.imports[owner.Path()] = true
		return owner.Name()
	})
}

func (p *program) check(format string, arguments ...any) {
	p.checks = append(p.checks, fmt.Sprintf(format, arguments...))
}

func (p *program) addType(named types.Type) {
	name := p.spell(named)
	p.check("var _ *%s", name)

	if fields, isStruct := named.Underlying().(*types.Struct); isStruct {
		for at := 0; at < fields.NumFields(); at++ {
			if field := fields.Field(at); field.Exported() {
				p.check("var _ *%s = &new(%s).%s", p.spell(field.Type()), name, field.Name())
			}
		}
	} else {
		p.check("var _ = (*%s)(new(%s))", p.spell(named.Underlying()), name)
	}

	for _, receiver := range []types.Type{named, types.NewPointer(named)} {
		methods := types.NewMethodSet(receiver)
		for at := 0; at < methods.Len(); at++ {
			if method := methods.At(at).Obj(); method.Exported() {
				// The result of a call has only the methods of its own type, as in an interface.
				p.check("var _ %s = zero[%s]().%s", p.spell(method.Type()), p.spell(receiver), method.Name())
			}
		}
	}
}

func (p *program) add(object types.Object) {
	switch object := object.(type) {
	case *types.TypeName:
		p.addType(object.Type())
	case *types.Const:
		p.check("var _ %s = quire.%s", p.spell(types.Default(object.Type())), object.Name())
		// With another value, the map would have the key false twice.
		p.check("var _ = map[bool]int{false: 0, quire.%s == %s: 1}", object.Name(), object.Val().ExactString())
	default:
		p.check("var _ %s = quire.%s", p.spell(object.Type()), object.Name())
	}
}

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: go run main.go CLIENT")
	}
	p := program{imports: map[string]bool{module: true}}
	scope := load(os.Args[1]).Scope()
	for _, name := range scope.Names() {
		if object := scope.Lookup(name); object.Exported() {
			p.add(object)
		}
	}

	var imports []string
	for path := range p.imports {
		imports = append(imports, fmt.Sprintf("%q", path))
	}
	sort.Strings(imports)
	source := fmt.Sprintf("package quire_test\n\nimport (\n%s\n)\n\n%s\n\n%s\n",
		strings.Join(imports, "\n"), zero, strings.Join(p.checks, "\n"))
	must(os.Stdout.Write(must(format.Source([]byte(source)))))
}
