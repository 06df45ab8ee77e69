package dqlite_test

import (
	"fmt"
	"go/ast"
	"go/build"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// source reads the declarations of a module's packages. Other packages come from the compiler.
type source struct {
	dir      string
	files    *token.FileSet
	others   types.Importer
	packages map[string]*types.Package
	// names has the first exported name of each type. Both modules declare some types in other packages.
	names map[types.Type]string
}

func (s *source) Import(path string) (*types.Package, error) {
	folder, isOwn := strings.CutPrefix(path, module)
	if !isOwn {
		return s.others.Import(path)
	}
	if known := s.packages[path]; known != nil {
		return known, nil
	}
	found, err := build.ImportDir(s.dir+folder, 0)
	if err != nil {
		return nil, err
	}
	var files []*ast.File
	for _, name := range append(found.GoFiles, found.CgoFiles...) {
		file, err := parser.ParseFile(s.files, filepath.Join(found.Dir, name), nil, 0)
		if err != nil {
			return nil, err
		}
		files = append(files, file)
	}
	// go-dqlite's own dependencies are missing. An exported type that needed one would be "invalid type", and differ.
	config := types.Config{Importer: s, FakeImportC: true, IgnoreFuncBodies: true, Error: func(error) {}}
	s.packages[path], _ = config.Check(path, s.files, files, nil)
	return s.packages[path], nil
}

func (s *source) text(of types.Type) string {
	of = types.Unalias(of)
	if name, known := s.names[of]; known {
		return name
	}
	list := func(tuple *types.Tuple) (texts []string) {
		for i := 0; i < tuple.Len(); i++ {
			texts = append(texts, s.text(tuple.At(i).Type()))
		}
		return texts
	}
	switch of := of.(type) {
	case *types.Pointer:
		return "*" + s.text(of.Elem())
	case *types.Slice:
		return "[]" + s.text(of.Elem())
	case *types.Map:
		return "map[" + s.text(of.Key()) + "]" + s.text(of.Elem())
	case *types.Signature:
		return fmt.Sprintf("func%v %v, variadic: %v", list(of.Params()), list(of.Results()), of.Variadic())
	}
	return strings.ReplaceAll(of.String(), "interface{}", "any")
}

// compiled returns an importer of the packages that this module imports.
func compiled(t *testing.T) types.Importer {
	files := make(map[string]string)
	for _, line := range strings.Split(run(t, ".", "go", "list", "-export", "-deps", "-f", "{{.ImportPath}} {{.Export}}", "./..."), "\n") {
		path, file, _ := strings.Cut(line, " ")
		files[path] = file
	}
	return importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) { return os.Open(files[path]) })
}

// exported describes all that the module in dir exports, by name.
func exported(t *testing.T, dir string, others types.Importer) map[string]string {
	s := &source{dir, token.NewFileSet(), others, map[string]*types.Package{}, map[types.Type]string{}}
	objects := make(map[string]types.Object)
	var order []string
	entries, err := os.ReadDir(dir)
	must(t, err)
	folders := []string{""}
	for _, entry := range entries {
		if sources, _ := filepath.Glob(filepath.Join(dir, entry.Name(), "*.go")); len(sources) > 0 {
			folders = append(folders, "/"+entry.Name())
		}
	}
	for _, folder := range folders {
		found, err := s.Import(module + folder)
		must(t, err)
		for _, name := range slices.DeleteFunc(found.Scope().Names(), func(name string) bool { return !token.IsExported(name) }) {
			object := found.Scope().Lookup(name)
			name = found.Name() + "." + name
			objects[name], order = object, append(order, name)
			if _, isType := object.(*types.TypeName); isType && s.names[types.Unalias(object.Type())] == "" {
				s.names[types.Unalias(object.Type())] = name
			}
		}
	}
	all := make(map[string]string)
	for _, name := range order {
		object := objects[name]
		all[name] = fmt.Sprintf("%T %s", object, s.text(object.Type()))
		switch object := object.(type) {
		case *types.Const:
			// go-dqlite has the values of this type from C.
			if !strings.HasPrefix(name, "dqlite.TrailingStrategy") {
				all[name] += " = " + object.Val().String()
			}
		case *types.TypeName:
			s.members(all, name, object.Type())
		}
	}
	return all
}

// members adds the fields and the methods of a type, and what a program can see of its form.
func (s *source) members(all map[string]string, name string, of types.Type) {
	switch form := of.Underlying().(type) {
	case *types.Struct:
		isOpen := true
		for i := 0; i < form.NumFields(); i++ {
			field := form.Field(i)
			if isOpen = isOpen && field.Exported(); field.Exported() {
				all[name+"."+field.Name()] = fmt.Sprintf("field %d %s %s", i, s.text(field.Type()), form.Tag(i))
			}
		}
		all[name] += fmt.Sprint(", a struct; all fields are exported: ", isOpen)
	case *types.Basic, *types.Signature:
		// The argument of an option is private.
		if !strings.HasSuffix(name, "Option") {
			all[name] += ", " + s.text(form)
		}
	}
	for _, receiver := range []types.Type{of, types.NewPointer(of)} {
		methods := types.NewMethodSet(receiver)
		for i := 0; i < methods.Len(); i++ {
			if method := methods.At(i).Obj(); method.Exported() {
				all[name+"."+method.Name()] += s.text(receiver) + " " + s.text(method.Type()) + ";"
			}
		}
	}
}

func TestTheExportedNamesAreThoseOfGoDqlite(t *testing.T) {
	others := compiled(t)
	theirs, ours := exported(t, originalSource(t), others), exported(t, ".", others)
	if theirs["app.RolesChanges.SortCandidates"] == "" {
		t.Fatal("go-dqlite was not read:", theirs)
	}
	for name, original := range theirs {
		if ours[name] != original {
			t.Errorf("%s\ngo-dqlite: %s\n  quorate: %s", name, original, ours[name])
		}
	}
	// database/sql calls these, or quorate.Watch.
	added := []string{"driver.Conn.IsValid", "driver.Conn.ResetSession", "driver.Conn.Watch", "driver.Connector.Close"}
	for name := range ours {
		if theirs[name] == "" && !slices.Contains(added, name) {
			t.Errorf("go-dqlite has no %s: a program that uses it could not go back", name)
		}
	}
	t.Logf("%d names", len(theirs))
}
