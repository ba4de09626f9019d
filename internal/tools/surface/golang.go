package surface

import (
	"fmt"
	"go/types"
	"slices"
	"strings"
)

const module = "cloakroom"

// GoNames lists the exported names of packages with everything that a caller can see
// of them: signatures, fields, methods and the values of constants.
//
// An alias is listed like the type that it names.
func GoNames(paths []string, load func(path string) (*types.Package, error)) ([]string, error) {
	l := &lister{lines: map[string]bool{}, aliases: map[*types.TypeName][]*types.TypeName{}}
	var loaded []*types.Package
	for _, path := range paths {
		p, err := load(path)
		if err != nil {
			return nil, err
		}
		loaded = append(loaded, p)
		l.findAliases(p)
	}
	for _, p := range loaded {
		for _, name := range p.Scope().Names() {
			if object := p.Scope().Lookup(name); object.Exported() {
				l.object(object)
			}
		}
	}
	return sorted(l.lines), nil
}

type lister struct {
	aliases map[*types.TypeName][]*types.TypeName // :: type → its names in the packages that are listed
	pkg     *types.Package                        // the current package, whose names need no qualifier
	lines   map[string]bool
}

func (l *lister) findAliases(p *types.Package) {
	for _, name := range p.Scope().Names() {
		if alias, ok := p.Scope().Lookup(name).(*types.TypeName); ok && alias.IsAlias() && alias.Exported() {
			if named, ok := types.Unalias(alias.Type()).(*types.Named); ok && !slices.Contains(l.aliases[named.Obj()], alias) {
				l.aliases[named.Obj()] = append(l.aliases[named.Obj()], alias)
			}
		}
	}
}

func (l *lister) add(format string, args ...any) {
	// RawMessage is an alias.
	line := strings.ReplaceAll(fmt.Sprintf(format, args...), "encoding/json/jsontext.Value", "encoding/json.RawMessage")
	l.lines["pkg "+short(l.pkg.Path())+", "+line] = true
}

func short(path string) string { return strings.TrimPrefix(path, module+"/") }

// object lists a name of a package.
func (l *lister) object(object types.Object) {
	l.pkg = object.Pkg()
	switch object := object.(type) {
	case *types.Const:
		kind := ""
		if basic, ok := object.Type().(*types.Basic); !ok || basic.Info()&types.IsUntyped == 0 {
			kind = " " + l.text(object.Type())
		}
		l.add("const %s%s = %s", object.Name(), kind, object.Val().ExactString())
	case *types.Var:
		l.add("var %s %s", object.Name(), l.text(object.Type()))
	case *types.Func:
		l.add("func %s%s", object.Name(), l.signature(object.Signature()))
	case *types.TypeName:
		l.declared(object)
	}
}

// declared lists a type under its name in its package, even if that name is an alias.
func (l *lister) declared(name *types.TypeName) {
	t := types.Unalias(name.Type())
	head := "type " + name.Name()
	if named, ok := t.(*types.Named); ok {
		head += l.parameters(named.TypeParams())
	}
	switch under := t.Underlying().(type) {
	case *types.Struct:
		l.add("%s struct", head)
		l.fields(head+" struct", under)
	case *types.Interface:
		l.add("%s %s", head, l.text(under))
		for method := range under.Methods() {
			if method.Exported() {
				l.add("%s interface, %s%s", head, method.Name(), l.signature(method.Signature()))
			}
		}
		return
	default:
		l.add("%s %s", head, l.text(under))
	}
	l.methods(name, t)
}

// fields lists the fields that callers can name, including those promoted from unexported
// embedded structs.
func (l *lister) fields(head string, s *types.Struct) {
	for field := range s.Fields() {
		switch {
		case field.Exported() && field.Embedded():
			l.add("%s, embedded %s", head, l.text(field.Type()))
		case field.Exported():
			l.add("%s, %s %s", head, field.Name(), l.text(field.Type()))
		case field.Embedded():
			t := types.Unalias(field.Type())
			if pointer, ok := t.(*types.Pointer); ok {
				t = pointer.Elem()
			}
			if inner, ok := t.Underlying().(*types.Struct); ok {
				l.fields(head, inner)
			}
		}
	}
}

// methods lists the methods of a type, including promoted ones.
func (l *lister) methods(name *types.TypeName, t types.Type) {
	byValue := types.NewMethodSet(t)
	for selection := range types.NewMethodSet(types.NewPointer(t)).Methods() {
		method := selection.Obj()
		if !method.Exported() {
			continue
		}
		receiver := "*" + name.Name()
		if byValue.Lookup(method.Pkg(), method.Name()) != nil {
			receiver = name.Name()
		}
		l.add("method (%s) %s%s", receiver, method.Name(), l.signature(selection.Type().(*types.Signature)))
	}
}
