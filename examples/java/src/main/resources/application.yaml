spring:
  application:
    name: expenses
  main:
    keep-alive: true
