package client

// fieldList holds the fields of a subject until a caller needs them as [Fields], which take 400 bytes for one name.
// It is nil only if the subject was not found. The cache shares it between calls, so it is never changed.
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

// get returns what unpack would have for name.
func (l fieldList) get(name string) (value Value) {
	for _, f := range l {
		if f.name == name {
			value = f.value
		}
	}
	return value
}
