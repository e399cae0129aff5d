<?php
use Illuminate\Support\Facades\Schema;

return new class extends Illuminate\Database\Migrations\Migration {
    public function up()
    {
        Schema::create('orders', function ($table) {
            $table->id();
            $table->integer('number');
            $table->text('item');
        });
    }

    public function down() { Schema::drop('orders'); }
};
