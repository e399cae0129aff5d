<?php
use Illuminate\Support\Facades\DB;

class Order extends Illuminate\Database\Eloquent\Model
{
    public $timestamps = false;
    protected $guarded = [];
}
