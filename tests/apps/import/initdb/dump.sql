CREATE DATABASE shop;
USE shop;
CREATE TABLE customers (id int);
DO SLEEP(25); -- stands for a large table; it outlasts the health check and the grace period
CREATE TABLE orders (id int);
