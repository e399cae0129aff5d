package main

import (
	"bufio"
	"database/sql"
	"errors"
	"fmt"
	"os"

	"github.com/mattn/go-sqlite3"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func main() {
	db := must(open())
	if len(os.Args) > 1 {
		tx := must(db.Begin())
		must(tx.Exec(string(must(os.ReadFile(os.Args[1])))))
		must(0, tx.Commit())
		return
	}
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		err := order(db, sql.NullString{String: input.Text(), Valid: input.Text() != ""})
		if err == nil {
			fmt.Println("ok")
		} else if mayHaveCommitted(err) {
			fmt.Println("unknown", err)
		} else {
			fmt.Println("failed", err)
		}
	}
}
