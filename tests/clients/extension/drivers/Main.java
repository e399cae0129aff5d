// xerial's driver. See test_extension_drivers.py. In the mode "pooled", each transaction ends by restoring
// auto-commit, as pools and Spring do. In the mode "manual", auto-commit stays off.
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.util.Scanner;

public class Main {
    static int act(Connection db, boolean isPooled, String[] words) throws SQLException {
        int rows = 0;
        switch (words[0]) {
            case "begin" -> db.setAutoCommit(false);
            case "commit" -> {
                db.commit();
                db.setAutoCommit(isPooled);
            }
            case "rollback" -> {
                try {
                    db.rollback();
                } finally {
                    db.setAutoCommit(isPooled);
                }
            }
            case "run" -> {
                try (var statement = db.prepareStatement(words[1])) {
                    statement.execute();
                }
            }
            default -> {
                try (var statement = db.prepareStatement(words[1]); var result = statement.executeQuery()) {
                    while ((rows == 0 || words[0].equals("all")) && result.next())
                        rows++;
                }
            }
        }
        return rows;
    }

    public static void main(String[] args) throws SQLException {
        try (Connection db = DriverManager.getConnection("jdbc:sqlite::memory:?enable_load_extension=true")) {
            db.createStatement().execute("SELECT load_extension('libholdfast-sqlite')");
        }
        Connection db = DriverManager.getConnection("jdbc:sqlite:shop.db");
        for (Scanner input = new Scanner(System.in); input.hasNextLine();) {
            try {
                System.out.println("ok " + act(db, args[0].equals("pooled"), input.nextLine().split("\t")));
            } catch (SQLException error) {
                System.out.println("error " + error);
            }
        }
    }
}
