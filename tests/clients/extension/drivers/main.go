// mattn/go-sqlite3 in a pool of database/sql. See test_extension_drivers.py.
package main

import (
	"bufio"
	"database/sql"
	"fmt"
	"os"
	"strings"

	"github.com/mattn/go-sqlite3"
)

type runner interface {
	Exec(string, ...any) (sql.Result, error)
	Query(string, ...any) (*sql.Rows, error)
	QueryRow(string, ...any) *sql.Row
}

var db *sql.DB
var tx *sql.Tx
var target runner

func act(verb, statement string) (n int, err error) {
	switch verb {
	case "begin":
		var next *sql.Tx
		if next, err = db.Begin(); err == nil {
			tx, target = next, next
		}
	case "commit":
		target, err = db, tx.Commit()
	case "rollback":
		target, err = db, tx.Rollback()
	case "run":
		_, err = target.Exec(statement)
	case "one":
		n, err = 1, target.QueryRow(statement).Scan(new(any))
	case "all":
		var rows *sql.Rows
		if rows, err = target.Query(statement); err == nil {
			defer rows.Close()
			for rows.Next() {
				n++
			}
			err = rows.Err()
		}
	}
	return
}

func main() {
	loader, err := (&sqlite3.SQLiteDriver{Extensions: []string{"libholdfast-sqlite"}}).Open(":memory:")
	if err != nil {
		panic(err)
	}
	loader.Close()
	db, _ = sql.Open("sqlite3", "shop.db")
	db.SetMaxOpenConns(1)
	target = db
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		verb, statement, _ := strings.Cut(input.Text(), "\t")
		if n, err := act(verb, statement); err != nil {
			fmt.Println("error", err)
		} else {
			fmt.Println("ok", n)
		}
	}
}
