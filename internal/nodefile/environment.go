package nodefile

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"

	"github.com/goccy/go-yaml/ast"
)

// envTag marks a value in which ${NAME} stands for an environment variable. Without
// the tag a value is taken literally, because a path may contain such text.
const envTag = "!env"

var variable = regexp.MustCompile(`\$\{[A-Za-z_][A-Za-z0-9_]*\}`)

// valueText returns the text of a value. With the tag !env it replaces the variables. A variable's
// content is not parsed as YAML, and not searched for further variables.
func valueText(node ast.Node) (text string, err error) {
	tag, tagged := node.(*ast.TagNode)
	if tagged && tag.Start.Value == envTag {
		node = tag.Value
	}
	text, plain := scalar(node)
	if !plain {
		return "", errWant
	}
	if !tagged {
		return text, nil
	}
	if n := len(variable.FindAllStringIndex(text, -1)); n == 0 || n != strings.Count(text, "$") {
		return "", errors.New("after !env, write each variable as ${NAME}")
	}
	size := 0
	text = variable.ReplaceAllStringFunc(text, func(found string) string {
		name := strings.Trim(found, "${}")
		value := os.Getenv(name)
		if size += len(value); size > MaxBytes {
			err = fmt.Errorf("its variables hold more than %d bytes", MaxBytes)
			return ""
		}
		if value == "" && err == nil {
			err = fmt.Errorf("the environment variable %s is empty or not set", name)
		}
		return value
	})
	return text, err
}
