package com.example.expenses;

import io.camunda.client.annotation.Deployment;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;

/** Deploys the expense models and runs the job workers. */
@SpringBootApplication
@Deployment(resources = "classpath*:models/expense*")
public class ExpenseApplication {

  public static void main(String[] args) {
    SpringApplication.run(ExpenseApplication.class, args);
  }
}
