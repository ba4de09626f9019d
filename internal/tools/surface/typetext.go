package surface

import (
	"fmt"
	"go/types"
	"slices"
	"strings"
)

// text writes a type as in Go, without the names of parameters. Names of another package
// carry its whole path: two packages may be called the same.
func (l *lister) text(t types.Type) string {
	switch t := t.(type) {
	case *types.Alias:
		return l.text(types.Unalias(t))
	case *types.Named:
		return l.name(t.Obj()) + l.arguments(t.TypeArgs())
	case *types.Pointer:
		return "*" + l.text(t.Elem())
	case *types.Slice:
		return "[]" + l.text(t.Elem())
	case *types.Array:
		return fmt.Sprintf("[%d]%s", t.Len(), l.text(t.Elem()))
	case *types.Map:
		return "map[" + l.text(t.Key()) + "]" + l.text(t.Elem())
	case *types.Chan:
		return [...]string{types.SendRecv: "chan ", types.SendOnly: "chan<- ", types.RecvOnly: "<-chan "}[t.Dir()] + l.text(t.Elem())
	case *types.Signature:
		return "func" + l.signature(t)
	case *types.Struct:
		fields := make([]string, t.NumFields())
		for i := range fields {
			fields[i] = t.Field(i).Name() + " " + l.text(t.Field(i).Type())
		}
		return "struct{" + strings.Join(fields, "; ") + "}"
	case *types.Interface:
		return l.interfaceText(t)
	case *types.Union:
		var terms []string
		for term := range t.Terms() {
			tilde := ""
			if term.Tilde() {
				tilde = "~"
			}
			terms = append(terms, tilde+l.text(term.Type()))
		}
		return strings.Join(terms, " | ")
	}
	return t.String() // basic types and type parameters
}

// interfaceText names the methods together: whoever implements the interface
// needs them all, so one more is a break.
func (l *lister) interfaceText(t *types.Interface) string {
	if t.NumMethods() == 0 && t.NumEmbeddeds() == 0 {
		return "any"
	}
	var parts []string
	for method := range t.Methods() {
		if method.Exported() {
			parts = append(parts, method.Name())
		} else {
			parts = append(parts, "unexported methods") // nobody outside can implement it
		}
	}
	slices.Sort(parts)
	parts = slices.Compact(parts)
	for embedded := range t.EmbeddedTypes() {
		if _, ok := embedded.Underlying().(*types.Interface); !ok {
			parts = append(parts, l.text(embedded))
		}
	}
	return "interface { " + strings.Join(parts, ", ") + " }"
}

// name returns a type's name for the listing of l.pkg. It prefers an alias in l.pkg, and then any alias of an
// internal type. Only a name from another package gets a qualifier.
func (l *lister) name(of *types.TypeName) string {
	if of.Pkg() == nil {
		return of.Name() // error, comparable
	}
	aliases := l.aliases[of]
	inListed := slices.IndexFunc(aliases, func(alias *types.TypeName) bool { return alias.Pkg() == l.pkg })
	switch {
	case inListed >= 0:
		of = aliases[inListed]
	case strings.Contains(of.Pkg().Path(), "/internal/") && len(aliases) > 0:
		of = aliases[0]
	}
	if of.Pkg() == l.pkg {
		return of.Name()
	}
	return short(of.Pkg().Path()) + "." + of.Name()
}

func (l *lister) signature(s *types.Signature) string {
	text := l.parameters(s.TypeParams()) + "(" + l.tuple(s.Params(), s.Variadic()) + ")"
	switch results := l.tuple(s.Results(), false); s.Results().Len() {
	case 0:
		return text
	case 1:
		return text + " " + results
	default:
		return text + " (" + results + ")"
	}
}

func (l *lister) tuple(t *types.Tuple, variadic bool) string {
	parts := make([]string, t.Len())
	for i := range parts {
		parts[i] = l.text(t.At(i).Type())
	}
	if last := len(parts) - 1; variadic {
		parts[last] = "..." + strings.TrimPrefix(parts[last], "[]")
	}
	return strings.Join(parts, ", ")
}

func (l *lister) parameters(list *types.TypeParamList) string {
	var parts []string
	for p := range list.TypeParams() {
		parts = append(parts, p.Obj().Name()+" "+l.text(p.Constraint()))
	}
	return bracketed(parts)
}

func (l *lister) arguments(list *types.TypeList) string {
	var parts []string
	for t := range list.Types() {
		parts = append(parts, l.text(t))
	}
	return bracketed(parts)
}

func bracketed(parts []string) string {
	if len(parts) == 0 {
		return ""
	}
	return "[" + strings.Join(parts, ", ") + "]"
}
