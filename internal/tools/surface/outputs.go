package surface

import (
	"go/ast"
	"go/build"
	"go/constant"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
)

// printers are the functions that print their last argument as the JSON output of a command.
var printers = []string{"cli.PrintJSON", "json.NewEncoder(env.Out).Encode", "json.NewEncoder(out).Encode"}

// Outputs lists the JSON members that the commands in the packages of folders print with --json.
// commands maps the short description of each command to its path.
//
// A command's output is whatever its constructor passes to one of printers, directly or through the
// functions that it refers to. Documents from a server are printed unchanged, so they are listed
// with that server's routes.
func Outputs(folders []string, commands map[string]string, load func(path string) (*types.Package, error)) ([]string, error) {
	o := &outputs{
		info:  types.Info{Types: map[ast.Expr]types.TypeAndValue{}, Uses: map[*ast.Ident]types.Object{}, Defs: map[*ast.Ident]types.Object{}},
		funcs: map[types.Object]*ast.FuncDecl{}, lines: map[string]bool{},
	}
	for _, folder := range folders {
		if err := o.read(folder, load); err != nil {
			return nil, err
		}
	}
	for _, fn := range o.funcs {
		var paths []string
		for _, short := range o.shorts(fn) {
			if path := commands[short]; path != "" {
				paths = append(paths, path)
			}
		}
		if len(paths) == 0 {
			continue
		}
		for _, printed := range o.printed(fn, map[*ast.FuncDecl]bool{}) {
			for _, path := range paths {
				o.value(path+" --json prints", printed)
			}
		}
	}
	return sorted(o.lines), nil
}

// read parses and checks the package in a folder.
func (o *outputs) read(folder string, load importerFunc) error {
	built, err := build.ImportDir(folder, 0)
	if err != nil {
		return err
	}
	fset, files := token.NewFileSet(), make([]*ast.File, len(built.GoFiles))
	for i, name := range built.GoFiles {
		if files[i], err = parser.ParseFile(fset, filepath.Join(folder, name), nil, parser.SkipObjectResolution); err != nil {
			return err
		}
	}
	if _, err := (&types.Config{Importer: load}).Check(built.ImportPath, fset, files, &o.info); err != nil {
		return err
	}
	for _, file := range files {
		for _, decl := range file.Decls {
			if fn, ok := decl.(*ast.FuncDecl); ok && fn.Body != nil {
				o.funcs[o.info.Defs[fn.Name]] = fn
			}
		}
	}
	return nil
}

type importerFunc func(path string) (*types.Package, error)

func (f importerFunc) Import(path string) (*types.Package, error) { return f(path) }

type outputs struct {
	info  types.Info
	funcs map[types.Object]*ast.FuncDecl
	lines map[string]bool
}

// shorts returns the short descriptions of the commands that a function constructs.
func (o *outputs) shorts(fn *ast.FuncDecl) []string {
	var found []string
	ast.Inspect(fn, func(node ast.Node) bool {
		if pair, ok := node.(*ast.KeyValueExpr); ok {
			if key, ok := pair.Key.(*ast.Ident); ok && key.Name == "Short" {
				found = append(found, o.constant(pair.Value))
			}
		}
		return true
	})
	return found
}

func (o *outputs) constant(e ast.Expr) string {
	if value := o.info.Types[e].Value; value != nil && value.Kind() == constant.String {
		return constant.StringVal(value)
	}
	return ""
}

// printed returns the expressions that fn prints as JSON. It follows the functions that fn refers
// to, except those that construct other commands.
func (o *outputs) printed(fn *ast.FuncDecl, seen map[*ast.FuncDecl]bool) []ast.Expr {
	seen[fn] = true
	var found []ast.Expr
	ast.Inspect(fn.Body, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.CallExpr:
			if called := types.ExprString(node.Fun); slices.Contains(printers, called) {
				found = append(found, node.Args[len(node.Args)-1])
			}
		case *ast.Ident:
			if next := o.funcs[o.info.Uses[node]]; next != nil && !seen[next] && len(o.shorts(next)) == 0 {
				found = append(found, o.printed(next, seen)...)
			}
		}
		return true
	})
	return found
}

// value lists the members of a value. For a map[string]any, it reads them from the code that
// builds the map.
func (o *outputs) value(path string, e ast.Expr) {
	switch e := e.(type) {
	case *ast.CompositeLit:
		if o.members(path, e) {
			return
		}
	case *ast.CallExpr:
		fn := o.funcs[o.info.Uses[called(e)]]
		if fn == nil || types.TypeString(o.info.TypeOf(e), nil) != "map[string]any" {
			break
		}
		ast.Inspect(fn.Body, func(node ast.Node) bool {
			switch node := node.(type) {
			case *ast.CompositeLit:
				return types.TypeString(o.info.TypeOf(node), nil) != "map[string]any" || !o.members(path, node)
			case *ast.AssignStmt:
				if place, ok := node.Lhs[0].(*ast.IndexExpr); ok && o.constant(place.Index) != "" {
					o.value(member(path, o.constant(place.Index)), node.Rhs[0])
				}
			}
			return true
		})
		return
	}
	o.kind(path, o.info.TypeOf(e))
}

// members lists the members of a map literal. It returns false for any other literal.
func (o *outputs) members(path string, e *ast.CompositeLit) bool {
	if _, ok := o.info.TypeOf(e).Underlying().(*types.Map); !ok {
		return false
	}
	for _, element := range e.Elts {
		pair := element.(*ast.KeyValueExpr)
		o.value(member(path, o.constant(pair.Key)), pair.Value)
	}
	return true
}

// called is the name of the function in a call.
func called(call *ast.CallExpr) *ast.Ident {
	switch fn := call.Fun.(type) {
	case *ast.Ident:
		return fn
	case *ast.SelectorExpr:
		return fn.Sel
	}
	return nil
}

// kind lists the JSON shape of a type.
func (o *outputs) kind(path string, t types.Type) {
	name := types.TypeString(t, nil)
	methods := types.NewMethodSet(types.NewPointer(t))
	switch under := t.Underlying().(type) {
	case *types.Pointer:
		o.kind(path, under.Elem())
	case *types.Struct:
		if name == "time.Time" {
			o.lines[path+" time"] = true
		} else if methods.Lookup(nil, "MarshalJSON") != nil || methods.Lookup(nil, "MarshalText") != nil {
			o.lines[path+" value"] = true
		} else {
			o.fields(path, under)
		}
	case *types.Slice:
		switch {
		case name == "encoding/json.RawMessage":
			o.lines[path+" document"] = true
		case types.Identical(under.Elem(), types.Typ[types.Byte]):
			o.lines[path+" string base64"] = true
		default:
			o.kind(path+"[]", under.Elem())
		}
	case *types.Map:
		o.kind(path+"{}", under.Elem())
	case *types.Basic:
		text := "number"
		if under.Info()&types.IsString != 0 {
			text = "string"
		} else if under.Info()&types.IsBoolean != 0 {
			text = "boolean"
		}
		o.lines[path+" "+text] = true
	default:
		o.lines[path+" value"] = true
	}
}

// fields lists the JSON members of a struct.
func (o *outputs) fields(path string, s *types.Struct) {
	for i := range s.NumFields() {
		field := s.Field(i)
		name, _, _ := strings.Cut(reflect.StructTag(s.Tag(i)).Get("json"), ",")
		switch {
		case name == "-" || !field.Exported() && !field.Embedded():
		case field.Embedded() && name == "":
			o.kind(path, field.Type())
		default:
			if name == "" {
				name = field.Name()
			}
			o.kind(member(path, name), field.Type())
		}
	}
}
