import java.nio.file.Files;
import java.nio.file.Path;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.util.Scanner;
import org.sqlite.SQLiteException;

public class Main {
    public static void main(String[] args) throws Exception {
        Shop.loadExtension();
        if (args.length > 0) {
            try (Connection db = Shop.connect()) {
                db.setAutoCommit(false);
                db.createStatement().executeUpdate(Files.readString(Path.of(args[0])));
                db.commit();
            }
            return;
        }
        for (Scanner input = new Scanner(System.in); input.hasNextLine();) {
            String item = input.nextLine();
            try {
                Shop.order(item.isEmpty() ? null : item);
                System.out.println("ok");
            } catch (SQLiteException error) {
                System.out.println((Shop.mayHaveCommitted(error) ? "unknown " : "failed ") + error);
            }
        }
    }
}
