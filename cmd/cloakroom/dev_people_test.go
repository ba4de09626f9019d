package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"cloakroom/internal/test/upuser"
)

func TestDevInventsTheSamePeopleInAnyOrder(t *testing.T) {
	t.Parallel()
	schema, resolve := "fields:\n", []string{"resolve", "--token-file", "-", "--purpose", "shop", "--json"}
	for _, field := range []string{
		"name, type: text", "first_name, type: text, max_bytes: 2", "last_name, type: text, max_bytes: 11, unique: true, compare: canonical",
		"nick, type: text, max_bytes: 1, unique: true", "email, type: email, unique: true", "short, type: email, max_bytes: 9, unique: true",
		"phone, type: phone, region: DE, unique: true", "mobile, type: phone", "fax, type: phone, max_bytes: 8", "born, type: date",
		"address, type: json", "extra, type: json", "gender, type: text", "secret, type: sealed",
	} {
		schema += "  - {name: " + field + ", purposes: [shop], max_retention: 1y}\n"
		name, _, _ := strings.Cut(field, ",")
		resolve = append(resolve, "--field", name)
	}
	var ids, answers []string
	for i := range 600 {
		ids = append(ids, fmt.Sprintf("00000000-0000-4000-8000-%012d", i))
	}
	resolve = append(resolve, ids...)
	for _, safe := range []string{"--safe", "--safe=false"} {
		slices.Reverse(ids)
		url, stop := startDev(t, "--token", "token", safe, "--domain", "eu", "--schema", upuser.WriteText(t, t.TempDir(), "schema.yaml", schema),
			"--people-from", upuser.WriteText(t, t.TempDir(), "list", strings.Join(ids, "\n")))
		_, out, stderr := runInProcess("token", append([]string{"--addr", url}, resolve...)...)
		stop()
		answers = append(answers, out+stderr)
	}
	if answers[0] != answers[1] {
		t.Error("the people differ")
	}
	for pattern, want := range map[string]int{
		`"[a-z]+\.[a-z]+\d{8}@example\.org"`: 600, `"first_name"`: 600, `"last_name"`: 600, `"born"`: 600, `"postal_code"`: 600,
		`"mobile"`: 600, `"nick"`: 10, `"extra"|"gender"|"fax"|"secret"`: 0, `"phone": ?"\+49(3023125|4066969)\d{3}"`: max(1, strings.Count(answers[0], `"phone"`)),
	} {
		if got := len(regexp.MustCompile(pattern).FindAllString(answers[0], -1)); got != want {
			t.Errorf("%s: got %d, want %d in %.500s", pattern, got, want, answers[0])
		}
	}
}
