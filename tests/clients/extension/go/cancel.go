package main

import (
	"context"
	"fmt"
	"os"
	"time"
)

// Replaces main. It inserts a row with a context that ends when the file `cancel` appears.
func init() {
	db := must(open())
	must(db.Exec("SELECT count(*) FROM orders"))
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		for os.Remove("cancel") != nil {
			time.Sleep(10 * time.Millisecond)
		}
		cancel()
	}()
	_, err := db.ExecContext(ctx, "INSERT INTO orders(number, item) VALUES (1, 'a')")
	fmt.Println(mayHaveCommitted(err), err)
	os.Exit(0)
}
