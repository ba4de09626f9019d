package surface

import (
	"fmt"
	"go/types"
	"slices"
	"strings"
)

const module = "cloakroom"

// Package is a released package, which outside programs may import.
type Package struct {
	Path string
	// Names are the released names. If it is empty, all exported names are released.
	Names []string
	// Methods lists the released methods of those types that also have others.
	Methods map[string][]string
}

// GoNames lists the exported names of packages with everything that a caller can see
// of them: signatures, fields, methods and the values of constants.
//
// A type of another package of this module is listed too if a listed name refers to it, since
// programs set its fields and call its methods. So are the constants and variables of that type,
// and the functions that return it, because programs need them to get a value.
//
// A type that has moved is listed under its old name if that is an alias now.
func GoNames(packages []Package, load func(path string) (*types.Package, error)) ([]string, error) {
	l := &lister{load: load, lines: map[string]bool{}, seen: map[*types.TypeName]bool{},
		released: map[string]*Package{}, aliases: map[*types.TypeName][]*types.TypeName{}}
	var loaded []*types.Package
	for i := range packages {
		p, err := load(packages[i].Path)
		if err != nil {
			return nil, err
		}
		loaded = append(loaded, p)
		l.released[p.Path()] = &packages[i]
		l.findAliases(p)
	}
	for _, p := range loaded {
		for _, name := range p.Scope().Names() {
			if object := p.Scope().Lookup(name); object.Exported() && l.public(object) {
				l.object(object)
			}
		}
	}
	for len(l.waiting) > 0 {
		next := l.waiting[0]
		l.waiting = l.waiting[1:]
		if err := l.referenced(next); err != nil {
			return nil, err
		}
	}
	return sorted(l.lines), nil
}

type lister struct {
	load     func(path string) (*types.Package, error)
	released map[string]*Package
	aliases  map[*types.TypeName][]*types.TypeName // :: type → its names in the packages that are listed
	pkg      *types.Package                        // the current package, whose names need no qualifier
	lines    map[string]bool
	seen     map[*types.TypeName]bool
	waiting  []*types.TypeName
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

// public reports whether a name of a released package is released itself.
func (l *lister) public(object types.Object) bool {
	p := l.released[object.Pkg().Path()]
	return p != nil && (len(p.Names) == 0 || slices.Contains(p.Names, object.Name()))
}

func (l *lister) add(format string, args ...any) {
	l.lines["pkg "+short(l.pkg.Path())+", "+fmt.Sprintf(format, args...)] = true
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
	if l.seen[name] {
		return
	}
	l.seen[name] = true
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
	var only []string
	if p := l.released[name.Pkg().Path()]; p != nil {
		only = p.Methods[name.Name()]
	}
	byValue := types.NewMethodSet(t)
	for selection := range types.NewMethodSet(types.NewPointer(t)).Methods() {
		method := selection.Obj()
		if !method.Exported() || only != nil && !slices.Contains(only, method.Name()) {
			continue
		}
		receiver := "*" + name.Name()
		if byValue.Lookup(method.Pkg(), method.Name()) != nil {
			receiver = name.Name()
		}
		l.add("method (%s) %s%s", receiver, method.Name(), l.signature(selection.Type().(*types.Signature)))
	}
}

// referenced lists a type that a released name refers to, and the names that provide its values.
func (l *lister) referenced(name *types.TypeName) error {
	l.pkg = name.Pkg()
	home, err := l.load(name.Pkg().Path())
	if err != nil {
		return err
	}
	l.findAliases(home)
	l.declared(name)
	if !name.Exported() {
		return nil
	}
	for _, other := range home.Scope().Names() {
		object := home.Scope().Lookup(other)
		if object.Exported() && makes(object, name) {
			l.object(object)
		}
	}
	return nil
}

// makes reports whether an object is a value of a type, or returns one.
func makes(object types.Object, name *types.TypeName) bool {
	is := func(t types.Type) bool {
		if pointer, ok := types.Unalias(t).(*types.Pointer); ok {
			t = pointer.Elem()
		}
		named, ok := types.Unalias(t).(*types.Named)
		return ok && named.Obj() == name || types.Identical(t, name.Type())
	}
	switch object := object.(type) {
	case *types.Const, *types.Var:
		return is(object.Type())
	case *types.Func:
		results := object.Signature().Results()
		return results.Len() > 0 && is(results.At(0).Type())
	}
	return false
}
