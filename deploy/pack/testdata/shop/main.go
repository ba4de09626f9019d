// Shop stands for an application with dependencies of its own.
package main

import (
	_ "github.com/jackc/pgx/v5"
	_ "golang.org/x/sys/cpu"
)

func main() {}
