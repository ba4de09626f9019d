package client

// fieldList is a compact form of a subject's fields, used until a caller needs [Fields], a map that takes 400 bytes even for one
// field. It is nil only if the subject was not found. The cache shares it between calls, so it is never changed.
type fieldList []namedValue

type namedValue struct {
	name  string
	value Value
}

func pack(fields Fields) fieldList {
	list := make(fieldList, 0, len(fields))
	for name, value := range fields {
		list = append(list, namedValue{name, value})
	}
	return list
}

func (l fieldList) unpack() Fields {
	fields := make(Fields, len(l))
	for _, f := range l {
		fields[f.name] = f.value
	}
	return fields
}

// get returns the value of the named field, or the zero Value. If the name is repeated, the last value wins, as in unpack.
func (l fieldList) get(name string) (value Value) {
	for _, f := range l {
		if f.name == name {
			value = f.value
		}
	}
	return value
}
