<?php
// PDO and Laravel. See test_extension_drivers.py.
function pdo() {
    $db = new PDO('sqlite:shop.db');
    return [
        'run' => fn ($sql) => $db->prepare($sql)->execute(),
        'one' => fn ($sql) => (int) ($db->query($sql)->fetchColumn() !== false),
        'all' => fn ($sql) => count($db->query($sql)->fetchAll()),
        'each' => fn ($sql) => count(iterator_to_array($db->query($sql))),
        'begin' => fn () => $db->beginTransaction(),
        'commit' => fn () => $db->commit(),
        'rollback' => fn () => $db->rollBack(),
    ];
}

// Debian has Laravel 8. From PHP 8.4 on, Laravel 12.26 and later begin with SQL, and ask PDO whether to roll back.
function laravel_12(...$arguments) {
    return new class(...$arguments) extends Illuminate\Database\SQLiteConnection {
        protected function createTransaction() {
            $this->transactions ? parent::createTransaction() : $this->getPdo()->exec('BEGIN DEFERRED TRANSACTION');
        }
        protected function performRollBack($level) {
            if ($level || $this->getPdo()->inTransaction()) parent::performRollBack($level);
        }
    };
}

function laravel() {
    require '/usr/share/php/Illuminate/Database/autoload.php';
    $app = new Illuminate\Container\Container;
    require 'holdfast.php'; // from the manual
    if (PHP_VERSION_ID >= 80400) Illuminate\Database\Connection::resolverFor('sqlite', laravel_12(...));
    $factory = new Illuminate\Database\Connectors\ConnectionFactory($app);
    $db = $factory->make(['driver' => 'sqlite', 'database' => 'shop.db']);
    return [
        'run' => fn ($sql) => $db->statement($sql),
        'one' => fn ($sql) => (int) ($db->selectOne($sql) !== null),
        'all' => fn ($sql) => count($db->select($sql)),
        'each' => fn ($sql) => iterator_count($db->cursor($sql)),
        'begin' => fn () => $db->beginTransaction(),
        'commit' => fn () => $db->commit(),
        'rollback' => fn () => $db->rollBack(),
        'block' => fn (...$statements) => $db->transaction(fn () => array_map([$db, 'statement'], $statements)),
    ];
}

$verbs = $argv[1]();
while (($line = fgets(STDIN)) !== false) {
    $statements = explode("\t", rtrim($line, "\n"));
    $act = $verbs[array_shift($statements)];
    try {
        $rows = $act(...$statements);
        echo 'ok ', is_int($rows) ? $rows : 0, "\n";
    } catch (PDOException $error) {
        echo 'error ', json_encode($error->getMessage()), "\n";
    }
}
